/**
 * Runs one message as a task of the A2A server, until that task ends or needs input.
 *
 * The task's id is stored as soon as it is known, and a later attempt follows that task instead of starting another. A
 * message is sent again only if the id never arrived, or if the server has forgotten the task.
 */
import { randomUUID } from "node:crypto";
import { Role, type SendMessageRequest, type Task, TaskState } from "@a2a-js/sdk";
import { TaskNotFoundError } from "@a2a-js/sdk/errors";
import { A2A_PARENT_KEY, encodeParent } from "../../../../../shared/agents/contract/a2a-parent.ts";
import { backoffDelay } from "../../../../../shared/core/async/backoff.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import { type ConversationState, type SentMessage, type Store, pushBounded } from "../../turns/store.ts";
import type { OutputListener, PlainMessage } from "../driver.ts";
import type { Connected } from "./connection.ts";
import { LimitExceeded, ServerOutage } from "./http.ts";
import { partsOf } from "./parts.ts";
import { type TaskEvent, TaskView } from "./task-view.ts";

export type TaskOptions = Connected & {
  readonly store: Store;
  readonly memory: ConversationState;
  readonly message: PlainMessage;
  readonly listener: OutputListener | undefined;
  readonly signal: AbortSignal;
  readonly onUpdate: () => void;
};

/** A message that crashes the server must not be repeated for ever. */
const MAX_SENDS = 3;
const MAX_STORED_MESSAGES = 256;
const MAX_ID_LENGTH = 1024;
/** A stream's first event often repeats the message, and the SDK reads no event of over 4 MiB. */
const MAX_STREAMED_FILE_BYTES = 2 * 2 ** 20;
const POLL = { baseMs: 50, capMs: 2000 };

export class RemoteTask {
  view: TaskView;
  readonly sent: SentMessage;
  readonly #options: TaskOptions;

  constructor(options: TaskOptions) {
    const { store, message, listener } = options;
    const all = (store.state.sentMessages ??= []);
    const earlier = all.find(({ key }) => key === message.key);
    this.sent = earlier ?? { key: message.key, messageId: randomUUID(), sends: 0, request: message.request };
    if (earlier === undefined) pushBounded(all, this.sent, MAX_STORED_MESSAGES);
    this.#options = options;
    this.view = new TaskView(listener);
  }

  async run(): Promise<void> {
    const { signal, listener } = this.#options;
    for (let polls = 0; this.view.isOpen; polls += 1) {
      if (polls > 0) await pause(backoffDelay(POLL, polls - 1), signal);
      signal.throwIfAborted();
      const task = await this.#find(this.sent.taskId);
      if (task !== undefined) {
        this.#apply({ $case: "task", value: task });
        continue;
      }
      listener?.endPassage();
      this.view = new TaskView(listener);
      await this.#send();
    }
  }

  async #find(id: string | undefined): Promise<Task | undefined> {
    const { client, signal } = this.#options;
    try {
      return id === undefined ? undefined : await client.getTask({ tenant: "", id, historyLength: 1 }, { signal });
    } catch (error) {
      if (error instanceof TaskNotFoundError) return undefined;
      throw error;
    }
  }

  async #send(): Promise<void> {
    const { client, canStream, signal } = this.#options;
    if (this.sent.sends >= MAX_SENDS) throw new Error(`it has lost this request ${MAX_SENDS} times`);
    const request = await this.#nextRequest();
    const isContinuation = request.message?.taskId !== "";
    this.sent.taskId = undefined;
    this.sent.sends += 1;
    try {
      if (canStream && fileBytesOf(request) <= MAX_STREAMED_FILE_BYTES) {
        await this.#readStream(request, isContinuation);
      } else {
        // A task that has just been continued can still show its question, so that call waits for the result.
        const configuration = {
          returnImmediately: !isContinuation,
          acceptedOutputModes: [],
          taskPushNotificationConfig: undefined,
        };
        const result = await client.sendMessage({ ...request, configuration }, { signal });
        this.#apply("messageId" in result ? { $case: "message", value: result } : { $case: "task", value: result });
      }
    } catch (error) {
      if (error instanceof ServerOutage && !error.mayHaveArrived) this.sent.sends -= 1;
      // The next round sends it again. If the server is down, that attempt shows it, so other requests need not wait now.
      if (error instanceof ServerOutage && error.mayHaveArrived) return;
      // If only the stream has failed, as it does for an event of over 4 MiB, the task can still be read.
      if (this.view.taskId === "" || error instanceof LimitExceeded) throw error;
      this.view.state = TaskState.TASK_STATE_WORKING;
    }
    if (this.view.isOpen && this.view.taskId === "") throw new Error("its reply has neither a task nor a message");
  }

  async #readStream(request: SendMessageRequest, isContinuation: boolean): Promise<void> {
    const { client, signal } = this.#options;
    for await (const { payload } of client.sendMessageStream(request, { signal })) {
      if (payload === undefined) throw new Error("it sent an event of an unknown kind");
      this.#apply(payload);
      const mayBeOldQuestion =
        isContinuation && payload.$case !== "statusUpdate" && this.view.state === TaskState.TASK_STATE_INPUT_REQUIRED;
      if (!this.view.isOpen && !mayBeOldQuestion) return;
    }
  }

  /** The conversation's last task shows whether the server still has the conversation, and whether it waits for input. */
  async #nextRequest(): Promise<SendMessageRequest> {
    const { memory, message } = this.#options;
    const { contextId = "", taskId } = memory.remote ?? {};
    const last = await this.#find(taskId);
    this.sent.isNewConversation = contextId === "" || (taskId !== undefined && last === undefined);
    return {
      tenant: "",
      configuration: undefined,
      metadata: undefined,
      message: {
        messageId: this.sent.messageId,
        contextId,
        taskId: last?.status?.state === TaskState.TASK_STATE_INPUT_REQUIRED ? last.id : "",
        role: Role.ROLE_USER,
        parts: await partsOf(message),
        metadata: {
          "ai.cotal.from": message.from,
          ...(message.request && { [A2A_PARENT_KEY]: encodeParent(message.request) }),
        },
        extensions: [],
        referenceTaskIds: [],
      },
    };
  }

  #apply(event: TaskEvent): void {
    const { store, onUpdate } = this.#options;
    onUpdate();
    this.view.apply(event);
    const { taskId, contextId } = this.view;
    if (taskId.length + contextId.length > MAX_ID_LENGTH) throw new LimitExceeded("its ids are too long to store");
    if (taskId === "" || taskId === this.sent.taskId) return;
    this.sent.taskId = taskId;
    this.sent.task = "open";
    store.save();
  }
}

const fileBytesOf = ({ message }: SendMessageRequest): number =>
  (message?.parts ?? []).reduce((sum, { content }) => sum + (content?.$case === "raw" ? content.value.length : 0), 0);

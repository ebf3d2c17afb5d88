/**
 * Runs one message as a task of the A2A server, until that task ends or needs input from the sender.
 *
 * The task's id is stored as soon as it is known, and a later attempt follows that task instead of starting another. A
 * message is sent again only if the id never arrived, or if the server has forgotten the task.
 */
import { randomUUID } from "node:crypto";
import { type Part, Role, type SendMessageRequest, type Task, TaskState } from "@a2a-js/sdk";
import type { RequestOptions } from "@a2a-js/sdk/client";
import { JSON_SCHEMA_KEY } from "../../../../../shared/requests/contract/answer-schema.ts";
import { TaskNotFoundError } from "@a2a-js/sdk/errors";
import { traceHeadersOf } from "../../../../../shared/a2a/contract/trace.ts";
import { A2A_PARENT_KEY, encodeParent } from "../../../../../shared/agents/contract/a2a-parent.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { backoffDelay } from "../../../../../shared/core/async/backoff.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import { type ConversationState, type SentMessage, type Store, pushBounded } from "../../store.ts";
import type { PlainMessage } from "../driver.ts";
import { artifactDigest } from "./artifact-digest.ts";
import { type Confirmation, confirmationsIn, decisionPart, isApproval } from "./confirmations.ts";
import { LimitExceeded, ServerOutage, isBrokenReply } from "./http.ts";
import type { Connected } from "./interfaces.ts";
import { type Content, contentOf } from "./message-parts.ts";
import { interruptResponses, isInterruptResponse } from "./strands.ts";
import { type TaskEvent, TaskView, type TextListener } from "./task-view.ts";

export type TaskOptions = Connected & {
  readonly server: A2aServer;
  readonly store: Store;
  readonly memory: ConversationState;
  readonly message: PlainMessage;
  readonly listener: TextListener;
  readonly signal: AbortSignal;
  readonly onUpdate: () => void;
  /** Returns whether a tool call may run. Absent if the sender decides that. */
  readonly confirm: ((confirmation: Confirmation) => Promise<boolean>) | undefined;
};

/** A message that crashes the server must not be repeated for ever. */
const MAX_SENDS = 3;
const MAX_STORED_MESSAGES = 256;
const MAX_ID_LENGTH = 1024;
/** A stream's first event often repeats the message, and the SDK reads no event of over 4 MiB. */
const MAX_STREAMED_FILE_BYTES = 2 * 2 ** 20;
const POLL = { baseMs: 50, capMs: 2000 };
/** How long a cancelled message's reply is still awaited, to learn which task to cancel. */
const LATE_ID_MS = 5 * 60_000;

const isWaiting = (task: Task | undefined): task is Task => task?.status?.state === TaskState.TASK_STATE_INPUT_REQUIRED;
const questionIdOf = ({ status }: Task): string => (status?.message?.messageId ?? "").slice(0, MAX_ID_LENGTH);

export class RemoteTask {
  view: TaskView;
  readonly sent: SentMessage;
  readonly #options: TaskOptions;
  /** Closes the request that sends the message. */
  readonly #sending = new AbortController();
  #isSending = false;
  /** Why the last send had no reply. */
  #lostBecause: string | undefined;
  /** Why the stream could not be read to its end. It is reported unless the task can be read instead. */
  #streamError: Error | undefined;
  #streamedTask: Task | undefined;

  constructor(options: TaskOptions) {
    const { store, message, listener } = options;
    const all = (store.state.sentMessages ??= []);
    const earlier = all.find(({ key }) => key === message.key);
    this.sent = earlier ?? { key: message.key, messageId: randomUUID(), sends: 0, request: message.request };
    if (earlier === undefined) pushBounded(all, this.sent, MAX_STORED_MESSAGES);
    this.#options = options;
    this.view = new TaskView(listener, this.sent.continues?.artifacts);
  }

  /** Whether the message is on its way, and nothing says yet which task it belongs to. */
  get awaitsId(): boolean {
    return this.#isSending && this.sent.taskId === undefined && this.sent.continues === undefined;
  }

  /** If `awaitsId` is true when the signal aborts, this rejects only once the id has arrived or cannot be expected. */
  async run(): Promise<void> {
    const { signal, confirm } = this.#options;
    let timer: NodeJS.Timeout | undefined;
    const stop = (): void => {
      timer = setTimeout(() => this.#sending.abort(), this.awaitsId ? LATE_ID_MS : 0);
    };
    signal.addEventListener("abort", stop);
    try {
      await this.#follow();
      while (confirm !== undefined && this.view.needsInput && confirmationsIn(this.view.statusMessage).length > 0) {
        await this.#sendDecisions(confirm);
        await this.#follow();
      }
      if (this.#streamedTask !== undefined) await this.#options.checkFinalTask(this.#streamedTask, signal);
    } finally {
      signal.removeEventListener("abort", stop);
      clearTimeout(timer);
      // Closes a stream that the server has left open.
      this.#sending.abort();
    }
  }

  async #follow(): Promise<void> {
    const { signal } = this.#options;
    for (let polls = 0; this.view.isOpen; polls += 1) {
      if (polls > 0) await pause(backoffDelay(POLL, polls - 1), signal);
      signal.throwIfAborted();
      const task = await this.#findOwnTask();
      if (task === undefined) await this.#sendMessage();
      else this.#apply({ $case: "task", value: task });
    }
  }

  /** Returns undefined if the message has to be sent. */
  async #findOwnTask(): Promise<Task | undefined> {
    const { taskId, continues, sends } = this.sent;
    const task = await this.#find(taskId ?? continues?.taskId).catch((error: unknown) => {
      throw error instanceof ServerOutage ? error : (this.#streamError ?? error);
    });
    if (task === undefined && this.#streamError !== undefined) throw this.#streamError;
    if (taskId !== undefined || continues?.isDecision === true) return task;
    // A continued task that still shows the same question has not got the message.
    const isUnchanged = isWaiting(task) && questionIdOf(task) === continues?.questionId;
    return sends === 0 || isUnchanged ? undefined : task;
  }

  async #find(id: string | undefined): Promise<Task | undefined> {
    const { client, isAgno, signal } = this.#options;
    if (id === undefined || isAgno) return undefined;
    try {
      return await client.getTask({ tenant: "", id, historyLength: 1 }, this.#callOptions(signal));
    } catch (error) {
      if (error instanceof TaskNotFoundError) return undefined;
      throw error;
    }
  }

  /** The conversation's last task shows whether the server still has the conversation, and whether it waits for input. */
  async #sendMessage(): Promise<void> {
    const { server, memory, message, isAgno, confirm } = this.#options;
    const { contextId = "", taskId } = memory.remote ?? {};
    const last = await this.#find(taskId);
    this.sent.isNewConversation = contextId === "" || (taskId !== undefined && last === undefined && !isAgno);
    const confirmations = isWaiting(last) ? confirmationsIn(last.status?.message) : [];
    if (!isWaiting(last) || (confirmations.length > 0 && confirm !== undefined))
      return this.#send(contextId, await contentOf(message, server));
    const decisions = confirmations.map((confirmation) => decisionPart(confirmation, isApproval(message.text)));
    const content = await contentOf(message, server);
    // An interrupt can be the approval of a tool call, so by default a sender cannot answer it.
    const mayAnswerInterrupts = confirm === undefined && !content.parts.some(isInterruptResponse);
    if (mayAnswerInterrupts) decisions.push(...interruptResponses(last.status?.message, message.text));
    return this.#send(contextId, decisions.length > 0 ? { parts: decisions } : content, continuationOf(last));
  }

  async #sendDecisions(confirm: NonNullable<TaskOptions["confirm"]>): Promise<void> {
    const decisions: Part[] = [];
    for (const confirmation of confirmationsIn(this.view.statusMessage)) {
      this.#options.signal.throwIfAborted();
      decisions.push(decisionPart(confirmation, await confirm(confirmation)));
    }
    const task = await this.#find(this.view.taskId);
    if (!isWaiting(task)) throw new Error("its task no longer waits for the decision on its tool call");
    const continues = { ...continuationOf(task), isDecision: true };
    if (continues.questionId !== this.sent.continues?.questionId) {
      this.sent.messageId = randomUUID();
      this.sent.sends = 0;
    }
    await this.#send(this.view.contextId, { parts: decisions }, continues);
  }

  async #send(contextId: string, content: Content, continues?: SentMessage["continues"]): Promise<void> {
    const { store, listener, signal } = this.#options;
    signal.throwIfAborted();
    if (this.sent.sends >= MAX_SENDS) {
      const cause = this.#lostBecause === undefined ? "" : ` (${this.#lostBecause})`;
      throw new Error(`it has lost this request ${MAX_SENDS} times${cause}`);
    }
    if (this.sent.sends > 0) await this.#assertServerUp();
    listener.endPassage();
    this.view = new TaskView(listener, continues?.artifacts);
    this.#streamError = undefined;
    this.sent.taskId = undefined;
    this.sent.continues = continues;
    this.sent.task = continues && "open";
    this.sent.sends += 1;
    store.save();
    this.#isSending = true;
    try {
      await this.#call(this.#requestOf(contextId, content)).finally(() => (this.#isSending = false));
    } catch (error) {
      if (signal.aborted) throw error;
      if (error instanceof ServerOutage) {
        if (!error.mayHaveArrived) this.sent.sends -= 1;
        if (!error.mayHaveArrived) throw error;
        // The next round sends it again. If the server is down, that round shows it, so other requests need not wait now.
        this.#lostBecause = error.message;
        return;
      }
      // If only the stream has failed, as it does for an event of over 4 MiB, the task can still be read.
      if (this.view.taskId === "" || error instanceof LimitExceeded) throw error;
      if (!isBrokenReply(error)) this.#streamError = error as Error;
      this.view.state = TaskState.TASK_STATE_WORKING;
    }
    if (this.view.isOpen && this.view.taskId === "") throw new Error("its reply has neither a task nor a message");
  }

  /** A proxy's 502 can also mean that the server is down, and that must not use up the message's sends. */
  async #assertServerUp(): Promise<void> {
    const { client, signal } = this.#options;
    await client.getTask({ tenant: "", id: randomUUID() }, { signal }).catch((error: unknown) => {
      if (error instanceof ServerOutage || signal.aborted) throw error;
    });
  }

  async #call(request: SendMessageRequest): Promise<void> {
    const { client, canStream, isAgno } = this.#options;
    if (isAgno || (canStream && fileBytesOf(request) <= MAX_STREAMED_FILE_BYTES)) return this.#readStream(request);
    // A task that has just been continued can still show its question, so that call waits for the result.
    const configuration = {
      returnImmediately: this.sent.continues === undefined,
      acceptedOutputModes: [],
      taskPushNotificationConfig: undefined,
    };
    const result = await client.sendMessage({ ...request, configuration }, this.#callOptions(this.#sending.signal));
    this.#apply("messageId" in result ? { $case: "message", value: result } : { $case: "task", value: result });
  }

  async #readStream(request: SendMessageRequest): Promise<void> {
    const { client, isAgno } = this.#options;
    for await (const { payload } of client.sendMessageStream(request, this.#callOptions(this.#sending.signal))) {
      if (payload === undefined) throw new Error("it sent an event of an unknown kind");
      this.#apply(payload);
      if (payload.$case === "task") this.#streamedTask = payload.value;
      const mayBeOldQuestion =
        this.sent.continues !== undefined && payload.$case !== "statusUpdate" && this.view.needsInput;
      const awaitsFinalTask = isAgno && payload.$case === "statusUpdate";
      if (!this.view.isOpen && !mayBeOldQuestion && !awaitsFinalTask) return;
    }
    if (isAgno && this.view.isOpen) throw new Error("its stream ended before its task");
  }

  #callOptions(signal: AbortSignal): RequestOptions {
    return { signal, serviceParameters: { ...traceHeadersOf(this.#options.message.trace) } };
  }

  #requestOf(contextId: string, { parts, metadata }: Content): SendMessageRequest {
    const { message } = this.#options;
    return {
      tenant: "",
      configuration: undefined,
      metadata: undefined,
      message: {
        messageId: this.sent.messageId,
        contextId,
        taskId: this.sent.continues?.taskId ?? "",
        role: Role.ROLE_USER,
        parts,
        metadata: {
          ...metadata,
          "ai.cotal.from": message.from,
          // As text, because a server's Protocol Buffers would reorder its fields, and turn `minLength: 1` into 1.0.
          ...(message.jsonSchema && { [JSON_SCHEMA_KEY]: JSON.stringify(message.jsonSchema) }),
          ...(message.request && { [A2A_PARENT_KEY]: encodeParent(message.request) }),
        },
        extensions: [],
        referenceTaskIds: [],
      },
    };
  }

  #apply(event: TaskEvent): void {
    const { store, onUpdate, signal } = this.#options;
    onUpdate();
    this.view.apply(event);
    const { taskId, contextId } = this.view;
    if (taskId.length + contextId.length > MAX_ID_LENGTH) throw new LimitExceeded("its ids are too long to store");
    if (taskId === "" || taskId === this.sent.taskId) return;
    this.sent.taskId = taskId;
    this.sent.task = "open";
    store.save();
    signal.throwIfAborted();
  }
}

const continuationOf = (task: Task): NonNullable<SentMessage["continues"]> => ({
  taskId: task.id,
  questionId: questionIdOf(task),
  artifacts: task.artifacts.map(artifactDigest),
});

const fileBytesOf = ({ message }: SendMessageRequest): number =>
  (message?.parts ?? []).reduce((sum, { content }) => sum + (content?.$case === "raw" ? content.value.length : 0), 0);

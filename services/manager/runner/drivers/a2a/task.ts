/**
 * Runs one message as a task of the A2A server, until that task ends or needs input from the sender.
 *
 * The task's id is stored as soon as it is known, and a later attempt follows that task instead of starting another. A
 * message is sent again only if the id never arrived, or if the server has forgotten the task.
 */
import { randomUUID } from "node:crypto";
import { type SendMessageRequest, type Task, TaskState } from "@a2a-js/sdk";
import type { RequestOptions } from "@a2a-js/sdk/client";
import { traceHeadersOf } from "../../../../../shared/a2a/contract/trace.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { backoffDelay } from "../../../../../shared/core/async/backoff.ts";
import { pause } from "../../../../../shared/core/async/wait.ts";
import { type ConversationState, type SentMessage, type Store, pushBounded } from "../../store.ts";
import type { PlainMessage } from "../driver.ts";
import { Draft, type TextListener } from "./answer/draft.ts";
import { confirmedAnswer, recoveredAnswer, uncertain } from "./answer/reconcile.ts";
import { TaskView, type ViewOptions } from "./answer/task-view.ts";
import type { Confirmation } from "./confirmations.ts";
import { MAX_ID_LENGTH, answerTo, continuationOf, isWaiting, questionIdOf } from "./continuation.ts";
import type { Interruption, ServerAccess } from "./frameworks/framework.ts";
import { LimitExceeded, ServerOutage } from "./http.ts";
import type { Connected } from "./interfaces.ts";
import { type Content, contentOf } from "./message-parts.ts";
import { Reply } from "./reply.ts";
import { fileBytesOf, requestOf } from "./request.ts";
import { readStoredTask } from "./stored-task.ts";
import type { Received } from "./wire/events.ts";

export type TaskOptions = Connected & {
  readonly server: A2aServer;
  readonly store: Store;
  readonly memory: ConversationState;
  readonly message: PlainMessage;
  readonly listener: TextListener;
  readonly signal: AbortSignal;
  readonly onUpdate: () => void;
  readonly log: (line: string) => void;
  /** Returns whether a tool call may run. Absent if the sender decides that. */
  readonly confirm: ((confirmation: Confirmation) => Promise<boolean>) | undefined;
};

/** A message that crashes the server must not be repeated for ever. */
const MAX_SENDS = 3;
const MAX_STORED_MESSAGES = 256;
/** A stream's first event often repeats the message, and the SDK reads no event of over 4 MiB. */
const MAX_STREAMED_FILE_BYTES = 2 * 2 ** 20;
const POLL = { baseMs: 50, capMs: 2000 };
const CHECK_TIMEOUT_MS = 5000;
/** How often a stored task may still be open after its stream has reported an end. */
const MAX_LATE_POLLS = 8;
const MAX_SETTLING_POLLS = 4;
/** How long a cancelled message's reply is still awaited, to learn which task to cancel. */
const LATE_ID_MS = 5 * 60_000;

export class RemoteTask {
  view: TaskView;
  readonly sent: SentMessage;
  readonly #options: TaskOptions;
  /** Closes the request that sends the message. */
  readonly #sending = new AbortController();
  #isSending = false;
  /** Why the last send had no reply. */
  #lostBecause: string | undefined;
  /** The reply to the last send. Absent if an earlier attempt has got it, or if it was lost. */
  #reply: Reply | undefined;
  readonly #draft: Draft;
  readonly #deniedCalls = new Set<string>();

  constructor(options: TaskOptions) {
    const { store, message, listener } = options;
    const all = (store.state.sentMessages ??= []);
    const earlier = all.find(({ key }) => key === message.key);
    this.sent = earlier ?? { key: message.key, messageId: randomUUID(), sends: 0, request: message.request };
    if (earlier === undefined) pushBounded(all, this.sent, MAX_STORED_MESSAGES);
    this.#options = options;
    this.#draft = new Draft(listener);
    this.view = this.#createView();
  }

  /** Whether the message is on its way, and nothing says yet which task it belongs to. */
  get awaitsId(): boolean {
    return this.#isSending && this.sent.taskId === undefined && this.sent.continues === undefined;
  }

  /** If `awaitsId` is true when the signal aborts, this rejects only once the id has arrived or cannot be expected. */
  async run(): Promise<void> {
    const { signal, confirm, dialect } = this.#options;
    let timer: NodeJS.Timeout | undefined;
    const stop = (): void => {
      timer = setTimeout(() => this.#sending.abort(), this.awaitsId ? LATE_ID_MS : 0);
    };
    signal.addEventListener("abort", stop);
    try {
      await this.#follow();
      for (
        let asked = this.view.interruption;
        confirm && asked?.kind === "confirmation";
        asked = this.view.interruption
      ) {
        await this.#sendDecisions(asked, confirm);
        await this.#follow();
      }
      if (this.view.task !== undefined) await dialect.checkFinalTask(this.view.task, this.#access(signal));
    } finally {
      signal.removeEventListener("abort", stop);
      clearTimeout(timer);
      // Closes a stream that the server has left open.
      this.#reply?.stop();
      this.#sending.abort();
    }
  }

  /** Ends when `view` has the task's result, or its request for input. */
  async #follow(): Promise<void> {
    const { signal } = this.#options;
    let latePolls = 0;
    for (let polls = 0; this.view.isOpen || this.view === this.#reply?.view; polls += 1) {
      if (this.#reply?.isSufficient === true) return this.#confirm(this.#reply);
      if (polls > 0) await pause(backoffDelay(POLL, polls - 1), signal);
      signal.throwIfAborted();
      const task = await this.#findOwnTask();
      if (task === undefined) await this.#sendMessage();
      else if (await this.#takeStored(task)) return;
      else if (this.#reply?.hasReportedEnd === true && (latePolls += 1) > MAX_LATE_POLLS)
        throw uncertain(this.#reply, "its stored task has not ended");
    }
  }

  /** Compares a complete stream with the stored task, which shows whether a piece was lost or repeated. */
  async #confirm(reply: Reply): Promise<void> {
    const { signal, dialect, memory, log } = this.#options;
    const { view } = reply;
    // A server that uses one task for a whole conversation also stores the earlier answers in it.
    const isReused = view.taskId === memory.remote?.taskId && this.sent.continues === undefined && view.isCompleted;
    if (!reply.isStream || !(view.isCompleted || view.interruption !== undefined)) return;
    const task = await this.#findSettled(
      isReused || view.taskId === "" ? undefined : view.taskId,
      AbortSignal.any([signal, AbortSignal.timeout(CHECK_TIMEOUT_MS)]),
    ).catch((error: Error) => {
      log(`Cannot compare its stream with its stored task: ${error.message}`);
      return undefined;
    });
    signal.throwIfAborted();
    if (dialect.isStreamOnly && view.task === undefined) throw new Error("its stream ended before its task");
    this.view = confirmedAnswer(reply, task && this.#viewOf(task, new Draft()), log);
  }

  /** Returns false if the stored task is still open. */
  async #takeStored(task: Task): Promise<boolean> {
    const { onUpdate, log, signal } = this.#options;
    const reply = this.#reply;
    onUpdate();
    const stored = this.#viewOf(task, reply?.isReading === true ? new Draft() : this.#draft);
    this.#storeId(stored);
    if (stored.isOpen) return false;
    await reply?.finish(stored);
    signal.throwIfAborted();
    // The task has ended, so a failure below leaves nothing to cancel.
    this.view = stored;
    this.view = recoveredAnswer({ reply, stored, needsArtifacts: this.sent.needsArtifacts === true }, log);
    return true;
  }

  /** Returns undefined if the message has to be sent. */
  async #findOwnTask(): Promise<Task | undefined> {
    const { taskId, continues, sends } = this.sent;
    const faulty = this.#reply?.hasFaults === true ? this.#reply : undefined;
    const task = await this.#find(taskId ?? continues?.taskId).catch((error: unknown) => {
      if (error instanceof ServerOutage || faulty === undefined) throw error;
      throw uncertain(faulty, `its stored task cannot be read (${(error as Error).message})`);
    });
    if (task === undefined && faulty !== undefined) throw uncertain(faulty, "it has no stored task");
    if (taskId !== undefined || continues?.isDecision === true) return task;
    // A continued task that still shows the same question has not got the message.
    const isUnchanged = isWaiting(task) && questionIdOf(task) === continues?.questionId;
    return sends === 0 || isUnchanged ? undefined : task;
  }

  async #find(id: string | undefined, signal = this.#options.signal): Promise<Task | undefined> {
    if (id === undefined) return undefined;
    return readStoredTask(this.#options, id, this.#callOptions(signal), this.#access(signal));
  }

  /** A server can report a result or a question just before it stores it. */
  async #findSettled(id: string | undefined, signal = this.#options.signal): Promise<Task | undefined> {
    for (let polls = 0; ; polls += 1) {
      const task = await this.#find(id, signal);
      if (task?.status?.state !== TaskState.TASK_STATE_WORKING || polls === MAX_SETTLING_POLLS) return task;
      await pause(backoffDelay(POLL, polls), signal);
    }
  }

  /** The conversation's last task shows whether the server still has the conversation, and whether it waits for input. */
  async #sendMessage(): Promise<void> {
    const { server, memory, message, dialect, log } = this.#options;
    if (this.sent.sends > 0) log(`Sending the message again: ${this.#lostBecause ?? "the server has no task for it"}`);
    const { contextId = "", taskId } = memory.remote ?? {};
    const last = await this.#findSettled(taskId);
    const isForgotten = taskId !== undefined && last === undefined && !dialect.isStreamOnly;
    this.sent.isNewConversation = contextId === "" || isForgotten;
    const content = await contentOf(message, server, dialect);
    if (!isWaiting(last)) return this.#send(contextId, content);

    const answer = answerTo(last, content, this.#options);
    return answer === undefined ? this.#send(contextId, content) : this.#send(contextId, answer, continuationOf(last));
  }

  async #sendDecisions(
    { calls, decide }: Extract<Interruption, { kind: "confirmation" }>,
    confirm: NonNullable<TaskOptions["confirm"]>,
  ): Promise<void> {
    const approved: boolean[] = [];
    for (const call of calls) {
      this.#options.signal.throwIfAborted();
      // A tool that suspends until it gets a yes would otherwise ask for ever.
      if (this.#deniedCalls.has(call.id)) throw new Error(`its call of the tool ${call.tool} was denied`);
      approved.push(await confirm(call));
      if (approved.at(-1) === false) this.#deniedCalls.add(call.id);
    }
    const task = await this.#findSettled(this.view.taskId);
    if (!isWaiting(task)) throw new Error("its task no longer waits for the decision on its tool call");
    const continues = { ...continuationOf(task), isDecision: true };
    if (continues.questionId !== this.sent.continues?.questionId) {
      this.sent.messageId = randomUUID();
      this.sent.sends = 0;
    }
    await this.#send(this.view.contextId, { parts: decide(approved) }, continues);
  }

  async #send(contextId: string, content: Content, continues?: SentMessage["continues"]): Promise<void> {
    const { store, signal, dialect } = this.#options;
    signal.throwIfAborted();
    if (this.sent.sends >= MAX_SENDS) {
      const cause = this.#lostBecause === undefined ? "" : ` (${this.#lostBecause})`;
      throw new Error(`it has lost this request ${MAX_SENDS} times${cause}`);
    }
    if (this.sent.sends > 0) await this.#assertServerUp();
    this.#reply?.stop();
    this.#reply = undefined;
    this.#draft.restart();
    this.sent.taskId = this.sent.needsArtifacts = undefined;
    this.sent.continues = continues;
    this.sent.task = continues && "open";
    this.sent.sends += 1;
    store.save();
    this.view = this.#createView();
    this.#isSending = true;
    try {
      this.#reply = this.#call(requestOf(this.#options.message, this.sent, contextId, content));
      await this.#reply.read().finally(() => (this.#isSending = false));
    } catch (error) {
      this.#reply = undefined;
      if (signal.aborted || !(error instanceof ServerOutage)) throw error;
      if (!error.mayHaveArrived) this.sent.sends -= 1;
      if (!error.mayHaveArrived) throw error;
      // The next round sends it again. If the server is down, that round shows it, so other requests need not wait now.
      this.#lostBecause = error.message;
      return;
    }
    if (this.view.isOpen && this.view.taskId === "" && !this.#reply.hasFaults)
      throw new Error("its reply has neither a task nor a message");
    if (dialect.isStreamOnly && this.view.isOpen && !this.#reply.hasFaults && !this.#reply.isBroken)
      throw new Error("its stream ended before its task");
    if (this.view.taskId === "" && !this.#reply.isSufficient) throw uncertain(this.#reply, "it has named no task");
  }

  /** A proxy's 502 can also mean that the server is down, and that must not use up the message's sends. */
  async #assertServerUp(): Promise<void> {
    const { client, signal } = this.#options;
    await client.getTask({ tenant: "", id: randomUUID() }, { signal }).catch((error: unknown) => {
      if (error instanceof ServerOutage || signal.aborted) throw error;
    });
  }

  #call(request: SendMessageRequest): Reply {
    const { calls, dialect, isStreamed, log } = this.#options;
    const { view } = this;
    const isStream = dialect.isStreamOnly || (isStreamed && fileBytesOf(request) <= MAX_STREAMED_FILE_BYTES);
    const isContinued = this.sent.continues !== undefined;
    // A task that has just been continued can still show its question, so that call waits for the result.
    const configuration = {
      returnImmediately: !isContinued,
      acceptedOutputModes: [],
      taskPushNotificationConfig: undefined,
    };
    const options = this.#callOptions(this.#sending.signal);
    const events = isStream ? calls.stream(request, options) : calls.send({ ...request, configuration }, options);
    const apply = (event: Received): void => this.#apply(view, event);
    return new Reply({ events, view, apply, log, isStream, isContinued, endsWithTask: dialect.isStreamOnly });
  }

  #createView(options: Partial<ViewOptions> = {}): TaskView {
    const { messageId: sentId, continues } = this.sent;
    const earlier = { questionId: continues?.questionId, earlierArtifacts: continues?.artifacts ?? [] };
    return new TaskView({ dialect: this.#options.dialect, draft: this.#draft, sentId, ...earlier, ...options });
  }

  #viewOf(task: Task, draft: Draft): TaskView {
    const view = this.#createView({ draft, isHistoryProgress: (this.#reply?.view.progress.updates.length ?? 0) > 0 });
    view.apply({ $case: "task", value: task });
    return view;
  }

  #access(signal: AbortSignal): ServerAccess {
    const { url, send, log } = this.#options;
    return { url, send, log, signal };
  }

  #callOptions(signal: AbortSignal): RequestOptions {
    return { signal, serviceParameters: { ...traceHeadersOf(this.#options.message.trace) } };
  }

  #apply(view: TaskView, event: Received): void {
    const { store, onUpdate } = this.#options;
    onUpdate();
    view.apply(event);
    if (this.sent.needsArtifacts !== true && (!view.artifacts.isEmpty || view.unplacedTexts.length > 0)) {
      this.sent.needsArtifacts = true;
      store.saveSoon();
    }
    this.#storeId(view);
  }

  #storeId({ taskId, contextId }: TaskView): void {
    const { store, signal } = this.#options;
    if (taskId.length + contextId.length > MAX_ID_LENGTH) throw new LimitExceeded("its ids are too long to store");
    if (taskId === "" || taskId === this.sent.taskId) return;
    this.sent.taskId = taskId;
    this.sent.task = "open";
    store.save();
    signal.throwIfAborted();
  }
}

/**
 * Builds the state of a remote task from one reply of its server, and streams its text.
 *
 * Invariants
 * 1. Thoughts and tool traffic are removed as they arrive. Only `statusMessage` and `interruption` still have them.
 * 2. An event is applied, or it is listed in `faults`. None is dropped unless it repeats what is known.
 */
import { type Message, type Part, Role, type Task, TaskState, type TaskStatus } from "@a2a-js/sdk";
import type { Interruption } from "../frameworks/framework.ts";
import type { Dialect } from "../frameworks/index.ts";
import { LimitExceeded } from "../http.ts";
import { describeUnread } from "../wire/calls.ts";
import type { Received, TaskEvent } from "../wire/events.ts";
import type { Unread } from "../wire/fields.ts";
import { type ReadPart, isTextOrData, textIn } from "../wire/parts.ts";
import { artifactDigest } from "./artifact-digest.ts";
import { Artifacts } from "./artifacts.ts";
import { Draft } from "./draft.ts";
import { Progress, endsWithPiece } from "./progress.ts";

export type ViewOptions = {
  readonly dialect: Dialect;
  readonly draft: Draft;
  /** The ids of the message that was sent, and of the question that it answers. Neither is the answer. */
  readonly sentId: string;
  readonly questionId: string | undefined;
  /** Set if the server is known to send `working` statuses, which a history then repeats. */
  readonly isHistoryProgress?: boolean;
  /** The digests of the artifacts that the task had before it was continued. They are left out. */
  readonly earlierArtifacts: readonly string[];
};

export type Answer = {
  /** The parts of each message and artifact. */
  readonly groups: readonly (readonly Part[])[];
  readonly source: "artifacts" | "message" | "history" | "progress" | "nothing";
};

const MAX_EVENTS = 100_000;
const RECENT_MESSAGES = 16;
const OPEN_STATES = new Set([
  TaskState.TASK_STATE_UNSPECIFIED,
  TaskState.TASK_STATE_SUBMITTED,
  TaskState.TASK_STATE_WORKING,
]);
const ONLY_COMPLETION = /^(?:the )?task (?:is |was |has been )?(?:completed?|done|finished)(?: successfully)?[.!]?$/i;

/** Whether the text reports the task's state, as a server does for any agent. */
export const saysOnlyCompleted = (text: string): boolean => ONLY_COMPLETION.test(text.trim());

export class TaskView {
  taskId = "";
  contextId = "";
  state = TaskState.TASK_STATE_UNSPECIFIED;
  /** The message of the latest status, such as a question or the reason for a failure. */
  statusMessage: Message | undefined;
  /** The latest copy of the whole task. */
  task: Task | undefined;
  readonly artifacts: Artifacts;
  readonly progress: Progress;
  /** The agent's messages at the end of the task's history. */
  readonly history = new Progress(false);
  /** Why the events do not give the answer for certain. Each is a clause such as "it sent…". */
  readonly faults = new Set<string>();
  /** The texts in the events that were not applied. */
  readonly unplacedTexts: string[] = [];
  /** Set if another task has ended in this task's stream. */
  hasForeignEnd = false;
  /** Set if the statuses' times went backwards. */
  isOutOfOrder = false;
  /** Set while the reply is a message that belongs to no task. */
  isBareMessage = false;

  readonly #options: ViewOptions;
  /** The agent's latest message that belongs to no status. */
  #lastMessage: { id: string; parts: Part[]; source: "message" | "history" } | undefined;
  /** The texts of the latest such messages. */
  #messageTexts: string[] = [];
  #unreadInMessages: Unread | undefined;
  #latestTime = -Infinity;
  #events = 0;

  constructor(options: ViewOptions) {
    this.#options = options;
    this.artifacts = new Artifacts(options.dialect, options.draft);
    this.progress = new Progress(options.dialect.hasCumulativeStatuses);
  }

  get isOpen(): boolean {
    return OPEN_STATES.has(this.state);
  }

  get needsInput(): boolean {
    return this.state === TaskState.TASK_STATE_INPUT_REQUIRED;
  }

  get isCompleted(): boolean {
    return this.state === TaskState.TASK_STATE_COMPLETED;
  }

  get hasFailed(): boolean {
    return !this.isOpen && !this.needsInput && !this.isCompleted;
  }

  get interruption(): Interruption | undefined {
    const waiting = { message: this.statusMessage, artifacts: this.artifacts.private };
    return this.needsInput ? this.#options.dialect.interruptionOf(waiting) : undefined;
  }

  /** The parts of the status's message that the sender may see. */
  get statusParts(): Part[] {
    return this.#partsOf(this.statusMessage);
  }

  /** The artifacts, and the final message unless they have text or data. */
  get answer(): Answer {
    const artifacts = this.artifacts.current.map(({ parts }) => parts);
    if (artifacts.flat().some(isTextOrData)) return { groups: artifacts, source: "artifacts" };
    const { statusParts } = this;
    // Microsoft's executor puts the answer only in `working` statuses.
    const progress = this.artifacts.isEmpty ? this.progress.parts : [];
    const other = this.#lastMessage ?? { parts: progress, source: "progress" };
    if (statusParts.length === 0 && other.parts.length === 0)
      return { groups: artifacts, source: this.artifacts.isEmpty ? "nothing" : "artifacts" };
    const isOnlyState = saysOnlyCompleted(textIn(statusParts)) && other.parts.length > 0;
    if (statusParts.length > 0 && !isOnlyState) return { groups: [statusParts, ...artifacts], source: "message" };
    return { groups: [other.parts, statusParts, ...artifacts], source: other.source };
  }

  /** The first part that belongs or may belong to the answer, and cannot be read. */
  get unreadInAnswer(): Unread | undefined {
    const parts: ReadPart[] = this.artifacts.current.flatMap((artifact) => artifact.parts);
    const inArtifacts = parts.find(({ unread }) => unread !== undefined)?.unread;
    return inArtifacts ?? (parts.some(isTextOrData) ? undefined : this.#unreadInMessages);
  }

  apply(received: Received): void {
    this.#events += 1;
    if (this.#events > MAX_EVENTS) throw new LimitExceeded(`it sent more than ${MAX_EVENTS} updates`);
    if (received.$case === "unread") return this.#setAside(describeUnread(received), received.value.texts);
    const event = this.#options.dialect.correctEvent(received);
    const taskId = event.$case === "task" ? event.value.id : event.value.taskId;
    if (taskId !== "" && this.taskId !== "" && taskId !== this.taskId) return this.#setForeignAside(event);
    if (event.$case !== "message") {
      this.taskId ||= taskId;
      if (this.isBareMessage) [this.state, this.isBareMessage] = [TaskState.TASK_STATE_UNSPECIFIED, false];
    }
    this.contextId ||= event.value.contextId;

    const isLate = this.isCompleted && event.$case !== "task";
    const before = isLate ? this.#answerSize() : undefined;
    this.#applyOwn(event);
    if (isLate && this.#answerSize() !== before) this.faults.add("it went on after it had completed its answer");
  }

  #applyOwn(event: TaskEvent): void {
    switch (event.$case) {
      case "message":
        if (this.#isEcho(event.value)) return;
        this.#addMessage(event.value);
        // A message without a task is the complete answer, unless a task follows it.
        if (this.taskId === "" && this.isOpen)
          [this.state, this.isBareMessage] = [TaskState.TASK_STATE_COMPLETED, true];
        return;
      case "task":
        return this.#setTask(event.value);
      case "statusUpdate": {
        const { status } = event.value;
        if (status === undefined) return;
        this.#setStatus(status);
        if (OPEN_STATES.has(status.state)) this.#addProgress(status);
        return;
      }
      case "artifactUpdate": {
        const { artifact, append, lastChunk } = event.value;
        const fault = artifact && this.artifacts.update(artifact, append, lastChunk);
        if (fault !== undefined) this.faults.add(fault);
      }
    }
  }

  #setTask(task: Task): void {
    const { status, artifacts, history } = task;
    if (status === undefined || (this.#hasEnded() && OPEN_STATES.has(status.state))) return;
    this.task = task;
    this.#setStatus(status);
    const earlier = this.#options.earlierArtifacts;
    const added = artifacts.filter((artifact) => earlier.length === 0 || !earlier.includes(artifactDigest(artifact)));
    this.artifacts.setAll(added, this.#hasEnded());
    if (!this.isOpen && !(this.needsInput && this.statusMessage !== undefined)) this.#readHistory(history);
  }

  /** A server stores the messages of `working` statuses in the history, so the last can be only a piece of the answer. */
  #readHistory(history: readonly Message[]): void {
    const { dialect, questionId, isHistoryProgress } = this.#options;
    const isEarlier = ({ role, messageId }: Message): boolean =>
      role === Role.ROLE_USER || (messageId !== "" && messageId === questionId);
    const messages = history
      .slice(history.findLastIndex(isEarlier) + 1)
      .filter(({ messageId }) => messageId === "" || messageId !== this.statusMessage?.messageId);
    const last = messages.at(-1);
    if (last === undefined) return;
    this.history.clear();
    for (const message of messages) {
      this.#noteUnread(message);
      this.history.add({ id: message.messageId, parts: this.#partsOf(message) }, new Draft());
      if (message.parts.some(dialect.isToolTraffic)) this.history.clear();
    }
    const texts = this.history.updates.map(({ parts }) => textIn(parts)).filter(Boolean);
    const isJoined = isHistoryProgress === true || endsWithPiece(texts);
    const parts = isJoined ? [...this.history.parts] : this.#partsOf(last);
    // A history can be cut to its last message.
    const isStreamedPiece = this.progress.updates.some(({ id }) => id === last.messageId);
    if (parts.length > 0 && !isStreamedPiece) this.#lastMessage = { id: last.messageId, parts, source: "history" };
  }

  /** The pieces of a streamed message have the same id, as with Agno, or each has its own. */
  #addMessage(message: Message): void {
    const parts = this.#partsOf(message);
    if (parts.length === 0 || (message.role === Role.ROLE_USER && this.taskId !== "")) return;
    this.#noteUnread(message);
    const { draft } = this.#options;
    const isShown = this.taskId !== "" && this.artifacts.isEmpty;
    let last = this.#lastMessage;
    if (last?.source !== "message" || last.id !== message.messageId) {
      this.#messageTexts = [...this.#messageTexts.slice(-RECENT_MESSAGES), textIn(parts)];
      const kept = last?.source === "message" && endsWithPiece(this.#messageTexts) ? last.parts : [];
      last = this.#lastMessage = { id: message.messageId, parts: kept, source: "message" };
      if (isShown && kept.length === 0) draft.restart();
    }
    for (const part of parts) last.parts.push(part);
    if (isShown) draft.append(textIn(parts));
  }

  #addProgress({ message, timestamp = "" }: TaskStatus): void {
    if (message === undefined || message.role === Role.ROLE_USER) return;
    const draft = this.artifacts.isEmpty ? this.#options.draft : new Draft();
    if (!this.progress.add({ id: message.messageId, parts: this.#partsOf(message) }, draft)) return;
    const time = Date.parse(timestamp);
    if (time < this.#latestTime) this.isOutOfOrder = true;
    if (time > this.#latestTime) this.#latestTime = time;
    if (message.parts.some(this.#options.dialect.isToolTraffic) && this.artifacts.isEmpty) {
      this.progress.clear();
      draft.restart();
    }
  }

  /** A task that has ended stays so, except that it can still turn out to have failed. */
  #setStatus({ state, message }: TaskStatus): void {
    this.#noteUnread(message);
    if (state === this.state && this.#hasEnded()) this.statusMessage = message ?? this.statusMessage;
    if (this.hasFailed || (this.isCompleted && (state === this.state || OPEN_STATES.has(state)))) return;
    if (this.isCompleted && state === TaskState.TASK_STATE_INPUT_REQUIRED)
      this.faults.add("it asked for input after it had completed its task");
    [this.state, this.statusMessage] = [state, message];
  }

  #setForeignAside(event: TaskEvent): void {
    const view = new TaskView({ ...this.#options, draft: new Draft() });
    view.apply(event);
    this.hasForeignEnd ||= !view.isOpen && event.$case !== "message";
    this.#setAside("it sent an event of another task", view.answer.groups.map(textIn).filter(Boolean));
  }

  #setAside(fault: string, texts: readonly string[]): void {
    // An event without content cannot change an answer that is complete.
    if (texts.length === 0 && this.#hasEnded()) return;
    this.faults.add(fault);
    for (const text of texts) this.unplacedTexts.push(text);
  }

  #partsOf(message: Message | undefined): ReadPart[] {
    return message === undefined || this.#isEcho(message) ? [] : this.#options.dialect.publicPartsOf(message);
  }

  #noteUnread(message: Message | undefined): void {
    this.#unreadInMessages ??= this.#partsOf(message).find(({ unread }) => unread !== undefined)?.unread;
  }

  /** The id is not enough, because some servers give their reply the id of the message that it answers. */
  #isEcho({ messageId, role }: Message): boolean {
    return messageId === this.#options.sentId && role === Role.ROLE_USER;
  }

  #hasEnded(): boolean {
    return this.isCompleted || this.hasFailed;
  }

  #answerSize(): string {
    return this.answer.groups.map((parts) => `${parts.length}:${textIn(parts)}`).join();
  }
}

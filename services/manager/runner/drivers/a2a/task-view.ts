/**
 * Builds the current state of a remote task from its events, and streams its text.
 *
 * Invariant: thoughts and tool traffic are removed as they arrive. Only `statusMessage` still has them.
 */
import { type Message, type Part, Role, type StreamResponse, type TaskStatus, TaskState } from "@a2a-js/sdk";
import type { OutputListener } from "../driver.ts";
import { artifactDigest } from "./artifact-digest.ts";
import { LimitExceeded } from "./http.ts";
import { isToolTraffic, publicParts, publicPartsOf } from "./private-parts.ts";

export type TaskEvent = NonNullable<StreamResponse["payload"]>;
export type TextListener = Pick<OutputListener, "text" | "endPassage">;

const MAX_EVENTS = 100_000;
const MAX_ARTIFACTS = 256;
const OPEN_STATES = new Set([
  TaskState.TASK_STATE_UNSPECIFIED,
  TaskState.TASK_STATE_SUBMITTED,
  TaskState.TASK_STATE_WORKING,
]);
const SENTENCE_END = /[.!?…]$/;
const SENTENCE_START = /^\p{Lu}\S* /u;

/** A streamed text is split into parts at any point, so nothing is put between them. */
export const textIn = (parts: readonly Part[] = []): string =>
  parts.map(({ content }) => (content?.$case === "text" ? content.value : "")).join("");

export const partOf = (content: Part["content"], filename = "", mediaType = ""): Part => ({
  content,
  filename,
  mediaType,
  metadata: undefined,
});

export class TaskView {
  taskId = "";
  contextId = "";
  state = TaskState.TASK_STATE_UNSPECIFIED;
  /** The message of the latest status, such as a question or the reason for a failure. */
  statusMessage: Message | undefined;
  /** The agent's latest message that belongs to no status. */
  lastMessage: Part[] = [];

  readonly #listener: TextListener;
  readonly #earlierArtifacts: ReadonlySet<string>;
  readonly #artifacts = new Map<string, Part[]>();
  /** The ids of the artifacts that have had a tool call or its result. */
  readonly #withToolTraffic = new Set<string>();
  /** The messages of `working` statuses since the last tool call. */
  #progress: Part[] = [];
  #lastMessageId: string | undefined;
  #events = 0;
  #shown = "";

  /** `earlierArtifacts` has the digests of those that the task had before it was continued. They are left out. */
  constructor(listener: TextListener, earlierArtifacts: readonly string[] = []) {
    this.#listener = listener;
    this.#earlierArtifacts = new Set(earlierArtifacts);
  }

  get isOpen(): boolean {
    return OPEN_STATES.has(this.state);
  }

  get needsInput(): boolean {
    return this.state === TaskState.TASK_STATE_INPUT_REQUIRED;
  }

  /** The parts of each artifact, and of the final message unless the artifacts have text or data. */
  get answer(): readonly (readonly Part[])[] {
    const artifacts = this.#currentArtifacts();
    const isReadable = ({ content }: Part): boolean => content?.$case === "text" || content?.$case === "data";
    if (artifacts.flat().some(isReadable)) return artifacts;
    // Microsoft's executor puts the answer only in `working` statuses.
    const progress = this.#hasArtifacts() ? [] : this.#progress;
    const messages = [publicPartsOf(this.statusMessage), this.lastMessage, progress];
    return [messages.find((parts) => parts.length > 0) ?? [], ...artifacts];
  }

  apply(event: TaskEvent): void {
    this.#events += 1;
    if (this.#events > MAX_EVENTS) throw new LimitExceeded(`it sent more than ${MAX_EVENTS} updates`);
    this.contextId ||= event.value.contextId;
    switch (event.$case) {
      case "message":
        this.#addMessage(event.value);
        // A message without a task is the complete answer.
        if (this.taskId === "") this.state = TaskState.TASK_STATE_COMPLETED;
        return;
      case "task": {
        const { id, status, artifacts, history } = event.value;
        this.taskId ||= id;
        this.#setStatus(status);
        const last = history.at(-1);
        const hasQuestion = this.needsInput && this.statusMessage !== undefined;
        if (last?.role === Role.ROLE_AGENT && !hasQuestion) this.lastMessage = publicPartsOf(last);
        for (const artifact of artifacts) {
          const isEarlier = this.#earlierArtifacts.size > 0 && this.#earlierArtifacts.has(artifactDigest(artifact));
          if (!isEarlier) this.#setArtifact(artifact.artifactId, artifact.parts);
        }
        return this.#showArtifacts();
      }
      case "statusUpdate":
        this.taskId ||= event.value.taskId;
        this.#setStatus(event.value.status);
        if (this.isOpen && this.statusMessage !== undefined) this.#addProgress(this.statusMessage);
        return;
      case "artifactUpdate": {
        this.taskId ||= event.value.taskId;
        const { artifactId = "", parts = [] } = event.value.artifact ?? {};
        if (parts.some(isToolTraffic)) this.#withToolTraffic.add(artifactId);
        const earlier = event.value.append ? this.#artifacts.get(artifactId) : undefined;
        if (earlier === undefined) {
          this.#setArtifact(artifactId, parts);
          return this.#showArtifacts();
        }
        const wasEmpty = earlier.length === 0;
        const added = publicParts(parts);
        for (const part of added) earlier.push(part);
        return wasEmpty ? this.#showArtifacts() : this.#showMore(textIn(added));
      }
    }
  }

  /** Agno streams its answer as messages that have the same id. */
  #addMessage(message: Message): void {
    const parts = publicPartsOf(message);
    if (parts.length === 0) return;
    const isShown = this.taskId !== "" && !this.#hasArtifacts();
    if (message.messageId !== this.#lastMessageId) {
      this.lastMessage = [];
      if (isShown) this.#endPassage();
    }
    this.#lastMessageId = message.messageId;
    for (const part of parts) this.lastMessage.push(part);
    if (isShown) this.#showMore(textIn(parts));
  }

  /** Some frameworks stream their text as status messages, in pieces or in whole sentences. */
  #addProgress(message: Message): void {
    if (message.role === Role.ROLE_USER) return;
    const parts = publicPartsOf(message);
    // ADK repeats a text in one piece after it has streamed it.
    const isRepetition = this.#progress.length > 1 && textIn(parts) === this.#shown;
    if (isRepetition) this.#progress = [];
    if (SENTENCE_END.test(textIn(this.#progress.slice(-1))) && SENTENCE_START.test(textIn(parts)))
      parts.unshift(partOf({ $case: "text", value: "\n\n" }));
    for (const part of parts) this.#progress.push(part);
    if (this.#hasArtifacts()) return;
    if (!isRepetition) this.#showMore(textIn(parts));
    if (message.parts.some(isToolTraffic)) {
      this.#progress = [];
      this.#endPassage();
    }
  }

  #setStatus(status: TaskStatus | undefined): void {
    if (status === undefined) throw new Error("it sent a task without a status");
    this.state = status.state;
    this.statusMessage = status.message;
  }

  #hasArtifacts(): boolean {
    return [...this.#artifacts.values()].some((parts) => parts.length > 0);
  }

  /** Leaves out what a model writes with a tool call, such as "Let me check", once a later artifact has text. */
  #currentArtifacts(): Part[][] {
    const artifacts = [...this.#artifacts];
    const lastWithText = artifacts.findLastIndex(([, parts]) => textIn(parts) !== "");
    return artifacts.map(([id, parts], index) =>
      index < lastWithText && this.#withToolTraffic.has(id)
        ? parts.filter(({ content }) => content?.$case !== "text")
        : parts,
    );
  }

  #setArtifact(id: string, parts: readonly Part[]): void {
    if (parts.some(isToolTraffic)) this.#withToolTraffic.add(id);
    if (this.#artifacts.set(id, publicParts(parts)).size > MAX_ARTIFACTS)
      throw new LimitExceeded(`it sent more than ${MAX_ARTIFACTS} artifacts`);
  }

  #showArtifacts(): void {
    const text = this.#currentArtifacts().map(textIn).filter(Boolean).join("\n\n");
    if (text === "") return;
    if (!text.startsWith(this.#shown)) this.#endPassage();
    this.#showMore(text.slice(this.#shown.length));
  }

  #endPassage(): void {
    this.#listener.endPassage();
    this.#shown = "";
  }

  #showMore(text: string): void {
    this.#shown += text;
    if (text !== "") this.#listener.text(text);
  }
}

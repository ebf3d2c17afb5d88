/** Builds the current state of a remote task from its events, and streams its text. */
import { type Message, type Part, Role, type StreamResponse, type TaskStatus, TaskState } from "@a2a-js/sdk";
import type { OutputListener } from "../driver.ts";
import { LimitExceeded } from "./http.ts";

export type TaskEvent = NonNullable<StreamResponse["payload"]>;

const MAX_EVENTS = 100_000;
const MAX_ARTIFACTS = 256;
const OPEN_STATES = new Set([
  TaskState.TASK_STATE_UNSPECIFIED,
  TaskState.TASK_STATE_SUBMITTED,
  TaskState.TASK_STATE_WORKING,
]);

/** A streamed text is split into parts at any point, so nothing is put between them. */
export const textIn = (parts: readonly Part[] = []): string =>
  parts.map(({ content }) => (content?.$case === "text" ? content.value : "")).join("");

export class TaskView {
  taskId = "";
  contextId = "";
  state = TaskState.TASK_STATE_UNSPECIFIED;
  /** The message of the latest status, such as a question or the reason for a failure. */
  statusMessage: Message | undefined;

  readonly #listener: OutputListener | undefined;
  readonly #artifacts = new Map<string, Part[]>();
  #lastMessage: Message | undefined;
  #events = 0;
  #shown = "";

  constructor(listener: OutputListener | undefined) {
    this.#listener = listener;
  }

  get isOpen(): boolean {
    return OPEN_STATES.has(this.state);
  }

  /** The parts of each artifact, and of the final message unless the artifacts have text or data. */
  get answer(): readonly (readonly Part[])[] {
    const artifacts = [...this.#artifacts.values()];
    const isReadable = ({ content }: Part): boolean => content?.$case === "text" || content?.$case === "data";
    const message = this.statusMessage ?? this.#lastMessage;
    return message === undefined || artifacts.flat().some(isReadable) ? artifacts : [message.parts, ...artifacts];
  }

  apply(event: TaskEvent): void {
    this.#events += 1;
    if (this.#events > MAX_EVENTS) throw new LimitExceeded(`it sent more than ${MAX_EVENTS} updates`);
    this.contextId ||= event.value.contextId;
    switch (event.$case) {
      case "message":
        this.#lastMessage = event.value;
        // A message without a task is the complete answer.
        if (this.taskId === "") this.state = TaskState.TASK_STATE_COMPLETED;
        return;
      case "task": {
        const { id, status, artifacts, history } = event.value;
        this.taskId ||= id;
        this.#setStatus(status);
        if (history.at(-1)?.role === Role.ROLE_AGENT) this.#lastMessage = history.at(-1);
        for (const { artifactId, parts } of artifacts) this.#setArtifact(artifactId, parts);
        return this.#showArtifacts();
      }
      case "statusUpdate":
        this.taskId ||= event.value.taskId;
        this.#setStatus(event.value.status);
        // Some frameworks stream their text as status messages.
        if (this.isOpen && this.#artifacts.size === 0) this.#showMore(textIn(this.statusMessage?.parts));
        return;
      case "artifactUpdate": {
        this.taskId ||= event.value.taskId;
        const { artifactId = "", parts = [] } = event.value.artifact ?? {};
        const earlier = event.value.append ? this.#artifacts.get(artifactId) : undefined;
        if (earlier === undefined) {
          this.#setArtifact(artifactId, parts);
          return this.#showArtifacts();
        }
        for (const part of parts) earlier.push(part);
        return this.#showMore(textIn(parts));
      }
    }
  }

  #setStatus(status: TaskStatus | undefined): void {
    if (status === undefined) throw new Error("it sent a task without a status");
    this.state = status.state;
    this.statusMessage = status.message;
  }

  #setArtifact(id: string, parts: Part[]): void {
    if (this.#artifacts.set(id, parts).size > MAX_ARTIFACTS)
      throw new LimitExceeded(`it sent more than ${MAX_ARTIFACTS} artifacts`);
  }

  #showArtifacts(): void {
    const text = [...this.#artifacts.values()].map(textIn).filter(Boolean).join("\n\n");
    if (text === "") return;
    if (!text.startsWith(this.#shown)) {
      this.#listener?.endPassage();
      this.#shown = "";
    }
    this.#showMore(text.slice(this.#shown.length));
  }

  #showMore(text: string): void {
    this.#shown += text;
    if (text !== "") this.#listener?.text(text);
  }
}

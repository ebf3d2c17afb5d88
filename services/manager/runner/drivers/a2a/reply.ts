/**
 * Reads the reply to one message, which is a stream or a single event.
 *
 * A stream is read on after a fault, and briefly after its final status. What else it has shows whether an answer is
 * complete, and some servers cancel a task whose stream is closed.
 */
import { waitAtMost } from "../../../../../shared/core/async/wait.ts";
import type { TaskView } from "./answer/task-view.ts";
import { LimitExceeded, isBrokenReply } from "./http.ts";
import { ErrorEvent } from "./wire/calls.ts";
import type { Received } from "./wire/events.ts";

export type ReplyOptions = {
  readonly events: AsyncIterable<Received>;
  readonly view: TaskView;
  /** Applies an event to `view`. */
  readonly apply: (event: Received) => void;
  readonly log: (line: string) => void;
  readonly isStream: boolean;
  /** Set if the message continues a task, whose stream can begin with the earlier question. */
  readonly isContinued: boolean;
  /** Set if the whole task follows the final status. */
  readonly endsWithTask: boolean;
};

/** How long a stream that its server leaves open is still read. */
const LINGER_MS = { afterFinalStatus: 200, afterBareMessage: 5000, afterStoredTask: 2000 };
const MAX_LOGGED_FAULTS = 3;
const BROKEN_AT_START = "its reply broke off before it named a task; read the server's log";

export class Reply {
  readonly view: TaskView;
  readonly isStream: boolean;
  isReading = true;
  /** Set if the connection broke. */
  isBroken = false;
  /** Set if an event could not even be received, as for its size. */
  hasLostEvent = false;

  readonly #options: ReplyOptions;
  #changed = Promise.withResolvers<void>();
  #failure: { readonly error: unknown } | undefined;
  #mayEndHere = false;
  #loggedFaults = 0;

  constructor(options: ReplyOptions) {
    this.#options = options;
    this.view = options.view;
    this.isStream = options.isStream;
  }

  get hasFaults(): boolean {
    return this.view.faults.size > 0;
  }

  /** Whether the reply alone says how the task has ended, or what it asks. */
  get isSufficient(): boolean {
    if (this.view.isOpen || (this.isBroken && !this.#mayEndHere)) return false;
    return this.view.hasFailed || !this.hasFaults;
  }

  /** Whether the task should have ended by now, whatever its stored copy says. */
  get hasReportedEnd(): boolean {
    return this.#mayEndHere || (this.view.hasForeignEnd && !this.isReading);
  }

  /** Resolves when the reply has ended or has a fault. Rejects if it fails before it names a task, or exceeds a limit. */
  async read(): Promise<void> {
    void this.#readAll();
    do {
      await this.#until(() => this.#mayEndHere || this.hasFaults);
      if (!this.#mayEndHere) return;
      const lingerMs = this.view.isBareMessage ? LINGER_MS.afterBareMessage : LINGER_MS.afterFinalStatus;
      await this.#until(() => !this.#mayEndHere, lingerMs);
    } while (this.isReading && !this.#mayEndHere);
    this.stop();
  }

  /** Reads the rest of the stream, if the stored task has no artifacts that make it needless. */
  async finish(stored: TaskView): Promise<void> {
    if (stored.artifacts.isEmpty && !stored.hasFailed) await this.#until(() => false, LINGER_MS.afterStoredTask);
    this.stop();
  }

  /** Ignores any further events. */
  stop(): void {
    this.isReading = false;
  }

  async #until(isDone: () => boolean, timeoutMs?: number): Promise<void> {
    const waiting = (async (): Promise<void> => {
      while (this.isReading && !isDone()) await this.#changed.promise;
    })();
    await (timeoutMs === undefined ? waiting : waitAtMost(waiting, timeoutMs));
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async #readAll(): Promise<void> {
    const { events, apply } = this.#options;
    let isApplying = false;
    try {
      for await (const event of events) {
        if (!this.isReading) return;
        isApplying = true;
        apply(event);
        isApplying = false;
        this.#mayEndHere = this.#mayEndWith(event);
        this.#notify();
      }
    } catch (error) {
      if (!this.isReading) return;
      const isFatal = isApplying || error instanceof LimitExceeded || (error as Error).name === "AbortError";
      const isUnnamed = this.view.taskId === "" && this.view.isOpen;
      if (isFatal) this.#failure = { error };
      else if (!isUnnamed) this.#noteInterruption(error as Error);
      else this.#failure = { error: isBrokenReply(error) ? new Error(BROKEN_AT_START) : error };
    } finally {
      this.isReading = false;
      this.#notify();
    }
  }

  #mayEndWith({ $case }: Received): boolean {
    const { isContinued, endsWithTask } = this.#options;
    if (this.view.isOpen) return false;
    if (this.#mayEndHere) return true;
    if (endsWithTask) return $case === "task";
    return $case === "statusUpdate" || !(isContinued && this.view.needsInput);
  }

  #noteInterruption(error: Error): void {
    if (error instanceof ErrorEvent) this.view.faults.add(error.message);
    else if (isBrokenReply(error)) this.isBroken = true;
    else {
      this.hasLostEvent = true;
      this.view.faults.add(`its stream cannot be read (${error.message})`);
    }
  }

  #notify(): void {
    if (this.#loggedFaults < Math.min(this.view.faults.size, MAX_LOGGED_FAULTS)) {
      this.#options.log(`Its reply has a fault: ${[...this.view.faults][this.#loggedFaults]}`);
      this.#loggedFaults += 1;
    }
    const { resolve } = this.#changed;
    this.#changed = Promise.withResolvers<void>();
    resolve();
  }
}

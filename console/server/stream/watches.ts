/** The topics that one login's pages watch. Each has one watcher, which runs only while a page needs it. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Notice, Topic } from "./topics.ts";
import { type Source, type Watcher, startWatcher } from "./watcher.ts";

export type Listener = (notice: Notice) => void;
export type SourceFactory = (onEvent: () => void, signal: AbortSignal) => Source;

type Running = Watcher & { readonly stop: () => void };
type Watch = { readonly listeners: Set<Listener>; readonly createSource: SourceFactory; running: Running };

export const MAX_TOPICS = 1000;
/** With many topics, intervals grow so that a login polls at most this often. */
const MAX_POLLS_PER_SECOND = 50;
/** Only the count in a hidden tab's title can be seen. */
export const HIDDEN_POLL_MS = 15_000;

export class Watches {
  readonly #hidden = new WeakSet<Listener>();
  readonly #watches = new Map<Topic, Watch>();
  readonly #factoryOf: (topic: Topic) => SourceFactory;

  /** `factoryOf` throws for an unknown topic. */
  constructor(factoryOf: (topic: Topic) => SourceFactory) {
    this.#factoryOf = factoryOf;
  }

  get size(): number {
    return this.#watches.size;
  }

  /** Replaces a listener's topics, or throws and changes nothing. The listener gets a notice for each new one. */
  set(listener: Listener, topics: readonly Topic[]): void {
    const wanted = new Map(topics.map((topic) => [topic, this.#factoryOf(topic)]));
    const ofOthers = [...this.#watches].filter(([, { listeners }]) => listeners.size > Number(listeners.has(listener)));
    if (new Set([...topics, ...ofOthers.map(([topic]) => topic)]).size > MAX_TOPICS) {
      const message = `your pages follow more than ${MAX_TOPICS} things`;
      throw notExecuted(ErrorCode.ResourceExhausted, message, "close some tabs");
    }
    for (const [topic, { listeners, running }] of this.#watches) {
      if (wanted.has(topic) || !listeners.delete(listener) || listeners.size > 0) continue;
      running.stop();
      this.#watches.delete(topic);
    }
    for (const [topic, createSource] of wanted) {
      const watch = this.#watches.get(topic);
      if (watch === undefined) {
        const listeners = new Set([listener]);
        this.#watches.set(topic, { listeners, createSource, running: this.#start(topic, createSource, listeners) });
      } else if (!watch.listeners.has(listener)) {
        watch.listeners.add(listener);
        listener({ topic });
      }
    }
  }

  /** A topic is seldom polled while all of its listeners are hidden, and is read at once when one is shown. */
  setHidden(listener: Listener, isHidden: boolean): void {
    if (isHidden) return void this.#hidden.add(listener);
    if (!this.#hidden.delete(listener)) return;
    for (const { listeners, running } of this.#watches.values()) if (listeners.has(listener)) running.check();
  }

  /** Reads these topics now. */
  check(topics: Iterable<string>): void {
    for (const topic of topics) this.#watches.get(topic as Topic)?.running.check();
  }

  /** Call after a short disconnect, in which events may have been missed. */
  catchUp(): void {
    for (const { running } of this.#watches.values()) running.onEvent();
  }

  /** Call after an outage, which can invalidate cursors. Every topic gets a notice. */
  restart(): void {
    for (const [topic, watch] of this.#watches) {
      watch.running.stop();
      watch.running = this.#start(topic, watch.createSource, watch.listeners);
    }
  }

  #start(topic: Topic, createSource: SourceFactory, listeners: ReadonlySet<Listener>): Running {
    const stopped = new AbortController();
    const { signal } = stopped;
    // A source must not call this while it is being created.
    const source = createSource(() => watcher.onEvent(), signal);
    const watcher = startWatcher(source, {
      report: (payload) => listeners.forEach((listener) => listener({ topic, payload })),
      minIntervalMs: () =>
        [...listeners].every((listener) => this.#hidden.has(listener))
          ? HIDDEN_POLL_MS
          : (this.#watches.size * 1000) / MAX_POLLS_PER_SECOND,
      signal,
    });
    return { ...watcher, stop: () => stopped.abort() };
  }
}

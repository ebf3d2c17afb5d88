/**
 * The inputs that wait to be tried again by themselves, while the agent takes others. Their error can pass, as a
 * connection error does, but other turns have shown that it is not the whole provider's.
 */
import { backoffDelay } from "../../../../shared/core/async/backoff.ts";
import type { Input } from "../store.ts";
import type { TurnContext } from "./context.ts";

const MAX_DELAY_MS = 5 * 60_000;

type Waiting = { readonly timer: NodeJS.Timeout; readonly message: string };

export class Postponements {
  readonly #context: TurnContext;
  readonly #onDue: () => void;
  readonly #byKey = new Map<string, Waiting>();

  constructor(context: TurnContext, onDue: () => void) {
    this.#context = context;
    this.#onDue = onDue;
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  has({ key }: Input): boolean {
    return this.#byKey.has(key);
  }

  /** `count` is how often they have been postponed before. */
  add(inputs: readonly Input[], count: number, message: string): void {
    const { queue, timings } = this.#context;
    const delayMs = Math.ceil(backoffDelay({ baseMs: timings.retryMs, capMs: MAX_DELAY_MS, jitter: 0.25 }, count));
    for (const input of inputs) {
      // While the agent holds a role request, it gets no other, and no other holder gets this one.
      if (input.kind === "role-request") queue.release([input], delayMs);
      const timer = setTimeout(() => {
        this.#byKey.delete(input.key);
        this.#report();
        this.#onDue();
      }, delayMs);
      this.#byKey.set(input.key, { timer, message });
    }
    this.#report();
  }

  clear(): void {
    for (const { timer } of this.#byKey.values()) clearTimeout(timer);
    this.#byKey.clear();
    this.#report();
  }

  #report(): void {
    const [oldest] = this.#byKey.values();
    this.#context.status.warn("postponed", oldest && `a message waits to be tried again (${oldest.message})`);
  }
}

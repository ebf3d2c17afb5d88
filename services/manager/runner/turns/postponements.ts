/**
 * The inputs that wait to be tried again by themselves, while the agent takes others. Their error can pass, as a
 * connection error does, but other turns have shown that it is not the whole provider's.
 */
import { backoffDelay } from "../../../../shared/core/async/backoff.ts";
import type { RunnerContext } from "../context.ts";
import type { ConditionCode } from "../drivers/driver.ts";
import type { InputQueue } from "./queue.ts";
import type { Input } from "../store.ts";

const TEMPORARY: ReadonlySet<ConditionCode | undefined> = new Set(["server", "overloaded", "rate_limit"]);
/** With the default timings, these take about a quarter of an hour. */
const MAX_POSTPONEMENTS = 10;
const MAX_DELAY_MS = 5 * 60_000;

type Context = RunnerContext & { readonly queue: InputQueue };
type Failure = { readonly outage?: ConditionCode | undefined };
type Waiting = { readonly timer: NodeJS.Timeout; readonly message: string };

/** How long an input waits that has been postponed `count` times. Undefined if the error must count as a failure. */
export function postponementMs({ outage }: Failure, count: number, retryMs: number): number | undefined {
  if (!TEMPORARY.has(outage) || count >= MAX_POSTPONEMENTS) return undefined;
  return Math.ceil(backoffDelay({ baseMs: retryMs, capMs: MAX_DELAY_MS, jitter: 0.25 }, count));
}

export class Postponements {
  readonly #context: Context;
  readonly #onDue: () => void;
  readonly #byKey = new Map<string, Waiting>();

  constructor(context: Context, onDue: () => void) {
    this.#context = context;
    this.#onDue = onDue;
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  has({ key }: Input): boolean {
    return this.#byKey.has(key);
  }

  add(input: Input, delayMs: number, message: string): void {
    // While the agent holds a role request, it gets no other, and no other holder gets this one.
    if (input.kind === "role-request") this.#context.queue.release([input], delayMs);
    const timer = setTimeout(() => {
      this.#byKey.delete(input.key);
      this.#report();
      this.#onDue();
    }, delayMs);
    this.#byKey.set(input.key, { timer, message });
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

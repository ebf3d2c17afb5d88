/**
 * Says why no turn may start: a pause, a limit, an outage, or the wait after a failed turn. While every turn fails, or an
 * outage is uncertain, a new message goes before the retry. Its turn shows whether the agent or the other messages are at fault.
 */
import { backoffDelay } from "../../../../shared/core/async/backoff.ts";
import type { TurnError } from "../drivers/driver.ts";
import type { Input } from "../store.ts";
import { traitsOf } from "../work/work.ts";
import type { TurnContext } from "./context.ts";
import { type Streak, streakAfter } from "./failure-policy.ts";
import { reachedLimit } from "./limits.ts";
import { isPost } from "./queue.ts";
import type { Turn } from "./turn.ts";
import { type Delay, UsageLimitWait } from "./usage-limit.ts";

const MAX_RETRY_MS = 5 * 60_000;
/** After an uncertain outage, a sender's plain messages keep their order for this many turns. */
const ORDERED_RETRIES = 3;

export class Delays {
  /** Set if the last turn failed, and its inputs will be tried again. */
  retry: (Streak & { readonly turn: Turn; readonly until: number }) | undefined;
  /** Why the agent's server cannot be reached. */
  serverOutage: string | undefined;
  readonly usage: UsageLimitWait;
  readonly #context: TurnContext;
  readonly #mustWait: (input: Input) => boolean;

  constructor(context: TurnContext, mustWait: (input: Input) => boolean) {
    this.usage = new UsageLimitWait(context);
    this.#context = context;
    this.#mustWait = mustWait;
  }

  get current(): Delay | undefined {
    const { store, launch } = this.#context;
    if (store.state.paused !== undefined) return { reason: store.state.paused, until: Infinity };
    if (this.serverOutage !== undefined) return { reason: this.serverOutage, until: Infinity, code: "server" };
    const limit = reachedLimit(launch.persona, store.state, Date.now());
    if (limit !== undefined) return { ...limit, code: "budget" };
    const untilReset = this.usage.delay;
    if (untilReset !== undefined) return untilReset;
    if (this.hasOneSuspect && this.untriedInput() !== undefined) return undefined;
    return this.retry !== undefined && this.retry.until > Date.now() ? this.retry : undefined;
  }

  get everyTurnFails(): boolean {
    return this.retry?.code === "failed";
  }

  /** Whether only one message suggests an outage. Other messages then do not wait for its retry. */
  get hasOneSuspect(): boolean {
    return this.retry?.suspectTurns === 1;
  }

  record(turn: Turn, error: TurnError | undefined, startedAt: number): void {
    const streak = error && streakAfter(this.retry, turn.key, error);
    const backoff = { baseMs: this.#context.timings.retryMs, capMs: MAX_RETRY_MS, jitter: 0.25 };
    this.retry = streak && { ...streak, turn, until: Date.now() + backoffDelay(backoff, streak.count - 1) };
    const hasQuotaEnded = this.usage.record(error, startedAt);
    if (error === undefined || !hasQuotaEnded || this.usage.fallbackAt > Date.now()) return;
    // This asks the manager to replace the runner. The turn is retried if it does not.
    const reason = `switching to a fallback, because its quota ended: ${error.message}`;
    const until = Date.now() + MAX_RETRY_MS;
    this.retry &&= { ...this.retry, code: "retrying", reason, until, suspectTurns: undefined };
    this.#context.status.set({ needsFallback: true });
  }

  /** Returns the new message that goes before the retry, if there is one. */
  untriedInput(): Input | undefined {
    const { queue } = this.#context;
    if (this.everyTurnFails) return queue.untried(this.#mustWait);
    if (this.retry?.suspectTurns === undefined) return undefined;
    const keepsOrder = this.retry.count < ORDERED_RETRIES;
    const followsSuspect = (input: Input): boolean =>
      keepsOrder &&
      input.kind !== "role-request" &&
      !traitsOf(input).isRecorded &&
      queue.suspects.hasSender(input.from);
    return queue.untried(
      (input) => this.#mustWait(input) || isPost(input) || queue.suspects.has(input.key) || followsSuspect(input),
    );
  }
}

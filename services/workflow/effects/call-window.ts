/**
 * Limits how many calls a loaded run has in flight to one endpoint, once that endpoint has refused one as busy. The
 * other calls wait in memory, so they neither fail nor keep sending requests.
 *
 * Invariant: a window only delays calls. A run that is loaded again gets a new one, and loses nothing.
 */
import { backoffDelay } from "../../../shared/core/async/backoff.ts";

/** For an endpoint that is busy although the run has no call in flight there. */
const PAUSE = { baseMs: 250, capMs: 15_000, jitter: 0.5 };
/** The default of an endpoint's `perCaller` option. */
const RESUMED_LIMIT = 32;
/** On average, the waiting calls together check each slot twice in this time. */
const CHECK_MS = 100;
const MAX_CHECK_MS = 5000;

export class CallWindow<T> {
  /** What the caller stored for each waiting call, by request id. */
  readonly waiting = new Map<string, T>();
  inFlight = 0;
  #limit = Infinity;
  /** When the limit was set. If this is in the future, nothing is sent until then. */
  #since = 0;
  /** Refusals in a row while no other call was in flight. */
  #pauses = 0;

  /** The limit grows with time, because the endpoint may have more capacity by now. */
  hasRoom(now: number): boolean {
    return now >= this.#since && this.inFlight + 1 <= this.#limit + ((now - this.#since) / 1000) ** 2;
  }

  /** When a waiting call should look for room again. */
  nextCheck(now: number): number {
    const rounds = Math.max(1, this.waiting.size / this.#limit);
    return Math.max(now, this.#since) + Math.ceil(Math.random() * Math.min(rounds * CHECK_MS, MAX_CHECK_MS));
  }

  /** Keeps calls that were waiting when the run was unloaded from all being sent at once. */
  resume(now: number): void {
    if (this.#limit === Infinity) [this.#limit, this.#since] = [RESUMED_LIMIT, now];
  }

  accepted(): void {
    this.#pauses = 0;
  }

  /** `refusals` counts the earlier ones of this call, which outlast the window. */
  refused(now: number, refusals: number): void {
    this.#limit = Math.max(1, this.inFlight);
    if (this.inFlight > 0) this.#since = Math.max(now, this.#since);
    else this.#since = now + backoffDelay(PAUSE, Math.max(refusals, this.#pauses++));
  }
}

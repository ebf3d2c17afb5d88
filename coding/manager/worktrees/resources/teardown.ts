/**
 * Keeps track of the attempts to tear checkouts down, and of their failures. `give-up.ts` performs an attempt.
 *
 * Invariant: a checkout has one attempt at a time. Cancelling a step does not stop it.
 */
import { backoffDelay } from "../../../../shared/core/async/backoff.ts";
import { pollInterval } from "../../../../shared/core/async/timings.ts";
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import { CotalError, ErrorCode, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import type { Log } from "../../../../shared/daemon/process/log.ts";
import type { Telemetry } from "../../telemetry.ts";
import type { Reservation, Reservations } from "./reservations.ts";

/** How long `runBriefly` waits. */
const BRIEF_MS = 10_000;
const RETRY_BACKOFF = { baseMs: pollInterval(5000), capMs: pollInterval(300_000) };
const MAX_PROBLEM_CHARACTERS = 1000;
const FIX_TEARDOWN = "fix the command teardown in cotal.yaml, or what it needs";

type Failure = { readonly error: CotalError; readonly attempts: number; readonly retryAt: number };
type Context = {
  readonly reservations: Reservations;
  readonly giveUp: (reservation: Reservation) => Promise<void>;
  readonly closing: AbortSignal;
  readonly log: Log;
  readonly telemetry?: Pick<Telemetry, "tornDown"> | undefined;
};

export class Teardowns {
  readonly #context: Context;
  /** These are by the checkout's path. */
  readonly #running = new Map<string, Promise<boolean>>();
  readonly #failures = new Map<string, Failure>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Starts an attempt unless one is running. Returns whether the checkout's reservation is gone afterwards. */
  run(path: string): Promise<boolean> {
    const attempt = this.#running.get(path) ?? this.#attempt(path).finally(() => this.#running.delete(path));
    this.#running.set(path, attempt);
    return attempt;
  }

  /** Like `run`, but leaves a slow attempt to continue in the background, so that it delays no step or landing. */
  async runBriefly(path: string): Promise<boolean> {
    return (await waitAtMost(this.run(path), BRIEF_MS)) === true;
  }

  /** Like `run`, but throws the failure. */
  async require(path: string): Promise<void> {
    if (await this.run(path)) return;
    this.#context.closing.throwIfAborted();
    const message = `cannot remove ${path}: ${this.#failures.get(path)?.error.message}`;
    throw new CotalError(ErrorCode.FailedPrecondition, message, { next: `${FIX_TEARDOWN}, and try again` });
  }

  /** Waits for the attempt that is running, if any. */
  async settle(path: string): Promise<void> {
    await this.#running.get(path);
  }

  hasFailed(path: string): boolean {
    return this.#failures.has(path);
  }

  /** Whether no attempt is running, and none has failed recently. */
  isDue(path: string): boolean {
    return !this.#running.has(path) && performance.now() >= (this.#failures.get(path)?.retryAt ?? 0);
  }

  /** Ends the retries for a worktree that is in use again. Its teardown runs when that use ends. */
  postpone(path: string): void {
    this.#failures.delete(path);
  }

  /** Returns what `cotal doctor` reports. Every user can read that, so it leaves out the command's output. */
  problems(): { message: string; next: string }[] {
    const [first, ...others] = this.#failures;
    if (first === undefined) return [];
    const [path, { error }] = first;
    const more = others.length === 0 ? "" : ` and ${others.length} more`;
    const message = `the teardown of ${path}${more} failed, so databases or servers may be left: ${error.message.split("\n")[0]}`;
    const next = `${FIX_TEARDOWN}; the manager logs its output, and retries it within five minutes`;
    return [{ message: keepStart(message, MAX_PROBLEM_CHARACTERS), next }];
  }

  async #attempt(path: string): Promise<boolean> {
    const { reservations, giveUp, closing, log, telemetry } = this.#context;
    const reservation = reservations.get(path);
    if (reservation === undefined) return true;
    try {
      await giveUp(reservation);
      this.#failures.delete(path);
      return true;
    } catch (thrown) {
      // The next manager process continues.
      if (closing.aborted) return false;
      const attempts = (this.#failures.get(path)?.attempts ?? 0) + 1;
      const retryAt = performance.now() + backoffDelay(RETRY_BACKOFF, attempts - 1);
      this.#failures.set(path, { error: toCotalError(thrown), attempts, retryAt });
      const id = reservation.resources?.id;
      log.error("Could not tear down a worktree; retrying later", { path, id, attempts, err: thrown });
      telemetry?.tornDown("failed");
      return false;
    }
  }
}

/** Repeats idempotent calls while a service is restarting or busy. */
import { backoffDelay } from "../../core/async/backoff.ts";
import { pause } from "../../core/async/wait.ts";
import { ErrorCode, toCotalError } from "../../core/contract/errors.ts";

const BACKOFF = { baseMs: 100, capMs: 2000, jitter: 0.5 };
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.Unavailable,
  ErrorCode.DeadlineExceeded,
  ErrorCode.ResourceExhausted,
]);

/** The deadline of a call that the service may hold open for five seconds. */
export const LONG_POLL_DEADLINE_MS = 8000;

/** Throws the last error once `signal` aborts or `limitMs` has passed. `run` receives the number of failures so far. */
export async function retryTransient<T>(
  run: (failures: number) => Promise<T>,
  signal: AbortSignal,
  limitMs = Infinity,
): Promise<T> {
  const endsAt = performance.now() + limitMs;
  for (let failures = 0; ; failures += 1) {
    try {
      return await run(failures);
    } catch (thrown) {
      if (!TRANSIENT.has(toCotalError(thrown).code) || performance.now() > endsAt) throw thrown;
      await pause(backoffDelay(BACKOFF, failures), signal);
      if (signal.aborted) throw thrown;
    }
  }
}

/** Repeats idempotent calls while a service is restarting or busy. */
import { retry } from "../../core/async/retry.ts";
import { TRANSIENT_ERRORS } from "./retry.ts";

const BACKOFF = { baseMs: 100, capMs: 2000, jitter: 0.5 };

/** The deadline of a call that the service may hold open for five seconds. */
export const LONG_POLL_DEADLINE_MS = 8000;

/** Throws the last error once `signal` aborts or `limitMs` has passed. `run` receives the number of failures so far. */
export function retryTransient<T>(
  run: (failures: number) => Promise<T>,
  signal: AbortSignal,
  limitMs = Infinity,
): Promise<T> {
  return retry({ retryIf: ({ code }) => TRANSIENT_ERRORS.has(code), delay: BACKOFF, timeoutMs: limitMs, signal }, run);
}

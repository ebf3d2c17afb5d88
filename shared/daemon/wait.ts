/** Waits for something that another daemon provides, since all daemons start at the same time. */
import { retry } from "../core/async/retry.ts";
import { CotalError, ErrorCode } from "../core/contract/errors.ts";
import { createRetryPace } from "./retry-pace.ts";
import type { SpaceHooks } from "./spaces.ts";

const TIMEOUT_MS = 60_000;
/** Shorter waits are normal at startup and are not reported. */
const REPORT_AFTER_MS = 3_000;

export type Wait = {
  /** Reported with `next` if the wait is long, and thrown if it times out or is aborted. */
  readonly problem: string;
  readonly next: string;
  /** Selects the errors to retry. By default every error is thrown at once. */
  readonly retryIf?: (error: CotalError) => boolean;
};

/** Calls `attempt` until it returns a value, for up to a minute. It passes the deadline to use for a request. */
export async function waitFor<T>(
  { signal, waiting }: Pick<SpaceHooks, "signal" | "waiting">,
  { problem, next, retryIf = () => false }: Wait,
  attempt: (deadlineMs: number) => Promise<T | undefined>,
): Promise<T> {
  const startedAt = Date.now();
  const pace = createRetryPace();
  let reported = false;
  const delay = (_retries: number, cause?: CotalError): number => {
    const elapsedMs = Date.now() - startedAt;
    if (signal.aborted || elapsedMs > TIMEOUT_MS) {
      throw new CotalError(cause?.code ?? ErrorCode.Unavailable, problem, { next, cause });
    }
    if (elapsedMs > REPORT_AFTER_MS && !reported) {
      reported = true;
      waiting(problem, next);
    }
    return pace.delay();
  };
  return (await retry(
    { retryIf, until: (result) => result !== undefined, delay, wakeSignal: signal, wrapsErrors: true },
    () => attempt(pace.deadlineMs()),
  )) as T;
}

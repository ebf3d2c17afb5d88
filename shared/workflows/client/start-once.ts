/** Repeats a start or fork whose reply was lost, as happens when the session reconnects with a new token. */
import { randomUUID } from "node:crypto";
import { retry } from "../../core/async/retry.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../core/contract/errors.ts";
import { isNoRespondersError } from "../../endpoints/client/call-errors.ts";
import type { Started } from "../contract/shapes.ts";
import { generatedKey } from "../contract/start-key.ts";

const POLICY = { attempts: 8, delay: { baseMs: 250, capMs: 5000, jitter: 0.5 }, timeoutMs: 60_000 };
/** `expired` is a reply from a host that has since been replaced. */
const INTERRUPTIONS: readonly ErrorCode[] = [ErrorCode.Unavailable, ErrorCode.DeadlineExceeded, ErrorCode.Expired];

/** Every attempt has the same key, so at most one run starts. A refusal of the first attempt is thrown at once. */
export async function startOnce(
  ownKey: string | undefined,
  send: (key: string, retries: number) => Promise<Started>,
): Promise<Started> {
  const key = ownKey ?? generatedKey(randomUUID());
  let mayHaveStarted = false;
  const retryIf = (error: CotalError): boolean => {
    const isInterrupted = INTERRUPTIONS.includes(error.code) && error.outcome !== Outcome.NotExecuted;
    mayHaveStarted ||= isInterrupted;
    return isInterrupted || (mayHaveStarted && isNoRespondersError(error));
  };
  try {
    const started = await retry({ ...POLICY, retryIf }, (retries) => send(key, retries));
    return { ...started, created: started.created || ownKey === undefined };
  } catch (cause) {
    if (!mayHaveStarted) throw cause;
    const { code, message, details } = toCotalError(cause);
    const next = `the run may have started; check with cotal run list, or repeat the request with the key ${key}`;
    throw new CotalError(code, message, { outcome: Outcome.Unknown, next, details, cause });
  }
}

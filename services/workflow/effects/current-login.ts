/** A run's credential lists the commands that were registered at its login, so the broker denies those added since. */
import { PERMISSION_DETAIL } from "../../../shared/core/broker/errors.ts";
import { CotalError, Outcome, toCotalError, withOutcome } from "../../../shared/core/contract/errors.ts";
import { REFUSED_SUBJECT } from "../../../shared/endpoints/client/call-errors.ts";
import { RunRevoked } from "../runs/admission.ts";
import type { LoadedRun, RunClient } from "../runs/loaded-run.ts";

/** Sends a request as the run. If the broker refuses to publish it, logs in again and sends it once more. */
export async function withCurrentLogin<T>(
  run: LoadedRun,
  endpoint: string,
  send: (client: RunClient) => Promise<T>,
): Promise<T> {
  const client = run.client();
  try {
    return await send(await client.catch(throwAsNotSent));
  } catch (error) {
    if (!wasNotPublished(error, run.admission.identity.uid) || !run.renewClient(client, endpoint)) throw error;
    return send(await run.client().catch(throwAsNotSent));
  }
}

/** A handler may pass on the denial of a request of its own, whose subject does not have the run's `uid`. */
const wasNotPublished = (error: unknown, uid: string): boolean =>
  error instanceof CotalError &&
  error.outcome === Outcome.NotExecuted &&
  error.details.some(
    ({ kind, subject }) => (kind === REFUSED_SUBJECT || kind === PERMISSION_DETAIL) && String(subject).includes(uid),
  );

/** The outcome of a failed login is not that of the request. */
function throwAsNotSent(error: unknown): never {
  throw error instanceof RunRevoked ? error : withOutcome(toCotalError(error), Outcome.NotExecuted);
}

/** Finds the actor that started a workflow run. Each run sends as an actor of its own, but counts as that caller. */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import type { Sender } from "../../../shared/requests/rows.ts";
import { Admission, admissionKey } from "../../../shared/workflows/rows/records.ts";
import type { RequestContext } from "./context.ts";

const NAME_PREFIX = "run-";

/** `name` is the sender's display name, in which `cotal.request` gives the run's id. Returns undefined for other senders. */
export async function starterOf(context: RequestContext, sender: Sender, name: string): Promise<Sender | undefined> {
  const runId = name.slice(NAME_PREFIX.length);
  if (context.isOpen || !isRunActor(sender.actor) || !ID_TOKEN.test(runId) || runActor(runId) !== sender.actor)
    return undefined;
  const admission = await bucketOf(context, "admission").read(admissionKey("admission", runId), Admission);
  return admission?.value.caller;
}

/** Otherwise a program that calls the command itself could give each of its runs the limits of a whole caller. */
export function assertCallerIsKnown(sender: Sender, caller: Sender | undefined): void {
  if (caller !== undefined || !isRunActor(sender.actor)) return;
  const message = "this role has limits for each caller, and the run's starter is unknown";
  throw notExecuted(ErrorCode.FailedPrecondition, message, "send it with the workflow step for requests");
}

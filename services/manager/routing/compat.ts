/** Routes requests while the space also has managers of earlier releases. */
import { personaLabel } from "../../../shared/agents/contract/persona-label.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import { asksForSandbox } from "../../../shared/agents/sandbox/manager-support.ts";
import { WORKSPACE_CLUSTER } from "../../../shared/changes/contract/workspace.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { olderDaemonError } from "../../../shared/endpoints/client/builtin-digests.ts";
import { addedFields, usedFields } from "../../../shared/endpoints/contract/schema/added.ts";
import { JobRequest, type HostResult } from "../host-api.ts";
import type { SharedState } from "../shared-state.ts";

/** `peer` has no digest per operation, so an older manager reports an added argument of a step as a Zod error. */
export function explainPeerError(error: CotalError, manager: string, args: unknown): CotalError {
  const step = JobRequest.safeParse(args).data?.step;
  if (step === undefined || error.code !== ErrorCode.Internal || !error.message.includes("unrecognized_keys"))
    return error;
  const { input } = WORKSPACE_CLUSTER.commands.find(({ name }) => name === step.kind) ?? {};
  const used = usedFields(addedFields(input), step.args);
  return used.length === 0 ? error : olderDaemonError(`manager ${manager}`, step.kind, used);
}

/** Leaves out the managers that would start a sandboxed persona without its sandbox. Up to 0.2.0, they do not report on it. */
export async function keepingSandbox<Offer extends { readonly result: HostResult<"offer"> }>(
  state: SharedState,
  { args, caller }: SpawnGoal,
  offers: readonly Offer[],
): Promise<readonly Offer[]> {
  const sandboxed = offers.filter(({ result }) => result.sandbox === true);
  if (sandboxed.length > 0) return sandboxed;
  if (offers.length === 0 || offers.some(({ result }) => result.sandbox === false)) return offers;
  const stored = (await state.personas(caller.principal.owner).read())?.personas.find(
    ({ name }) => name === args.persona,
  );
  if (![args.definition, stored].some((each) => asksForSandbox(each?.text ?? ""))) return offers;
  const message = `${personaLabel(args.persona)} needs a sandbox, which managers of earlier releases ignore`;
  throw notExecuted(ErrorCode.FailedPrecondition, message, "upgrade the manager that should run it");
}

/**
 * `caller-view`: returns a caller's capabilities for an endpoint, so that the endpoint can filter `describe` without
 * trusting the caller.
 *
 * Invariants
 * 1. Only the endpoint's owner may ask, and only that endpoint's capabilities are returned. An endpoint name never
 *    changes owner.
 * 2. Every request reads from the stream leader, so a reduced grant applies immediately.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { CapabilityName, parseCapability } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import type { CallerViewAnswer, CallerViewArgs } from "../../../shared/endpoints/contract/caller-view.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { readPermits } from "../../../shared/delegation/server/exact.ts";
import { endpointOwner } from "../../../shared/endpoints/server/records.ts";
import type { SpaceContext } from "../context.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

type Store = Pick<SpaceContext, "store" | "names" | "grants"> & {
  readonly settings: Pick<SpaceContext["settings"], "auth">;
};

export async function callerView(
  context: Store,
  requester: Caller,
  { endpoint, caller }: CallerViewArgs,
): Promise<CallerViewAnswer> {
  if (context.settings.auth === "open") return { capabilities: null };
  if ((await endpointOwner(context, endpoint)) !== requester.principal.owner) throw notOwner(endpoint);
  const [grant, permits = []] = await Promise.all([
    bucketOf(context, "acl").readIfValid(ledgerKey.acl(caller, caller.uid), AclRow),
    context.grants && readPermits(context.grants, caller.uid, Date.now()),
  ]);
  const exactCommands = permits.filter((permit) => permit.endpoint === endpoint).map(({ command }) => command);
  const held = grant?.value.capabilities ?? [];
  const capabilities = held.filter((text) => isForEndpoint(text, endpoint));
  const anyTarget = capabilities.length > 0 && held.includes(CapabilityName.AnyTarget);
  return { capabilities, ...(anyTarget && { anyTarget }), ...(exactCommands.length > 0 && { exactCommands }) };
}

function isForEndpoint(text: string, endpoint: string): boolean {
  const capability = parseCapability(text);
  return capability?.kind === "endpoint" && capability.endpoint === endpoint;
}

/** Also used for an unregistered name, so that the error does not reveal which names exist. */
export function notOwner(endpoint: string): CotalError {
  return new CotalError(ErrorCode.PermissionDenied, `you do not serve the endpoint ${endpoint} in this space`, {
    outcome: Outcome.NotExecuted,
    next: "register an instance of it first; the operator assigns a name with cotal endpoint assign",
  });
}

/** Disconnects the holders of revoked credentials (§13.1). */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { hostedLogins } from "../../../shared/identity/server/instances/login.ts";
import { LEDGER_CONCURRENCY } from "../../../shared/identity/server/store.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { instancePrincipal } from "../../../shared/identity/rows/endpoints.ts";
import { delegationViolation } from "./actor-reads.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { delegatedConnections } from "../../../shared/delegation/server/delegations.ts";
import { readAuthority } from "../../../shared/identity/server/authorities.ts";
import { rulesOf } from "../../../shared/identity/rows/authorities.ts";

/**
 * Closes the holders' existing connections, and throws `unavailable` unless that is confirmed. Holders may reconnect
 * with other credentials, so they need not stay offline.
 */
export async function disconnectHolders(
  { endConnections }: Pick<AuthorityDeps, "endConnections">,
  holders: readonly Principal[],
): Promise<void> {
  const results = await Promise.all(holders.map(async (who) => ({ who, isConfirmed: await endConnections(who) })));
  const unconfirmed = results.find(({ isConfirmed }) => !isConfirmed);
  if (unconfirmed === undefined) return;
  throw notExecuted(
    ErrorCode.Unavailable,
    `cannot confirm that ${dotForm(unconfirmed.who)}, which held a revoked credential, was disconnected`,
    "try again when the delivery service is running",
  );
}

/**
 * The principals of the endpoint instances that a lifecycle hosts. If its `capabilities` are given, omits the instances
 * that they still allow it to host.
 */
export async function hostedInstances(
  { ledger, now }: Pick<AuthorityDeps, "ledger" | "now">,
  uid: string,
  capabilities?: readonly string[],
): Promise<Principal[]> {
  const isAllowed = async (instanceId: string): Promise<boolean> => {
    if (capabilities === undefined) return false;
    const { capability } = rulesOf((await readAuthority(ledger, instanceId))?.value.family);
    return capability === undefined || capabilities.includes(capability);
  };
  const logins = await hostedLogins(ledger, uid, now());
  const found = await mapConcurrent(logins, LEDGER_CONCURRENCY, async ({ host, instanceId }) =>
    (await isAllowed(instanceId)) ? [] : [instancePrincipal(host.owner, instanceId)],
  );
  return found.flat();
}

/**
 * Closes the connections of an owner's managed agents, and other actors with a secret, that their ancestors' grants no
 * longer permit. If the closing cannot be confirmed, those connections still end when their credential expires.
 */
export async function disconnectExcessAgents(deps: AuthorityDeps, owner: string): Promise<void> {
  const { ledger, endConnections } = deps;
  await mapConcurrent(await deps.delegatedActors(owner), LEDGER_CONCURRENCY, async (row) => {
    if (row.secretDigest === undefined) return;
    if ((await delegationViolation(ledger, row)) === undefined) return;
    const { actor, lifecycleUid: uid } = row;
    const names = [
      { owner, actor },
      ...(await delegatedConnections(ledger, uid)),
      ...(await hostedInstances(deps, uid)),
    ];
    await Promise.all(names.map((name) => endConnections(name)));
  });
}

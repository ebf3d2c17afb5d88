/** Disconnects the holders of revoked credentials (§13.1). */
import { hostedLogins } from "../../../shared/ledger/serving/login.ts";
import { ErrorCode, notExecuted } from "../../../shared/protocol/base/errors.ts";
import { type Principal, dotForm } from "../../../shared/protocol/base/principals.ts";
import { servingPrincipal } from "../../../shared/protocol/ledger/endpoint-rows.ts";
import type { PlaneDeps } from "./dependencies.ts";

/**
 * Closes the holders' existing connections, and throws `unavailable` unless that is confirmed. Holders may reconnect
 * with other credentials, so they need not stay offline.
 */
export async function disconnectHolders(
  { endConnections }: Pick<PlaneDeps, "endConnections">,
  holders: readonly Principal[],
): Promise<void> {
  const results = await Promise.all(holders.map(async (who) => ({ p: who, isConfirmed: await endConnections(who) })));
  const unconfirmed = results.find(({ isConfirmed }) => !isConfirmed);
  if (unconfirmed === undefined) return;
  throw notExecuted(
    ErrorCode.Unavailable,
    `cannot confirm that ${dotForm(unconfirmed.p)}, which held a revoked credential, was disconnected`,
    "try again when the delivery service is running",
  );
}

/** The principals of the endpoint instances that a lifecycle hosts. */
export async function hostedInstances(
  { ledger, now }: Pick<PlaneDeps, "ledger" | "now">,
  uid: string,
): Promise<Principal[]> {
  return (await hostedLogins(ledger, uid, now())).map(({ host, instanceId }) =>
    servingPrincipal(host.owner, instanceId),
  );
}

/** Looks up the actor on whose behalf an agent is spawned or a workflow runs. */
import type { LedgerStore, Row } from "../../../shared/identity/server/store.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { delegationViolation, readActor } from "../authority/actor-reads.ts";
import { grantAdvice } from "../../../shared/core/contract/grant-advice.ts";

/** Capabilities that are never delegated to an agent or a run. */
export const PERSONAL_CAPABILITIES: readonly string[] = [
  CapabilityName.Approve,
  CapabilityName.ApproveNamed,
  CapabilityName.Review,
  CapabilityName.AnyTarget,
  Scope.Admin,
];

export const denied = (message: string, next = "ask the operator for a grant: cotal actor grant"): CotalError =>
  notExecuted(ErrorCode.PermissionDenied, message, next);

/** Throws `permission-denied` unless the actor could sign in now, under `uid` if given, and has the capability. */
export async function requireDelegator(
  ledger: LedgerStore,
  who: Principal & { readonly uid?: string | undefined },
  capability: string,
): Promise<Row<ActorRow>> {
  const row = await readActor(ledger, who);
  if (row === undefined) {
    throw denied(
      `${dotForm(who)} has no stored grant`,
      "ask the operator to renew its credentials file with cotal mint --renew FILE (with sign-in: cotal actor grant)",
    );
  }
  if (row.value.state !== "active" || (who.uid !== undefined && who.uid !== row.value.lifecycleUid)) {
    throw denied(`${dotForm(who)} is no longer granted`);
  }
  if (!row.value.capabilities.includes(capability))
    throw denied(`${dotForm(who)} lacks the capability ${capability}`, grantAdvice(who, "capability", capability));
  const violation = await delegationViolation(ledger, row.value);
  if (violation !== undefined) throw denied(`${dotForm(who)} may not act: ${violation}`);
  return row;
}

/**
 * `target-check`: tells an endpoint's host whether an actor's lifecycle is current, and decides the modes `child`
 * and `ledger` for it (§13.2).
 *
 * Invariants
 * 1. Only an actor that may host the endpoint can ask, and it never learns a lifecycle UID.
 * 2. Every request reads from the stream leader, so a retirement applies as soon as it begins.
 * 3. A bad target is an answer, not an error. Errors would count against the host's request budget, for a caller's fault.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { TargetCheckAnswer, TargetCheckArgs } from "../../../shared/endpoints/contract/target-check.ts";
import { endpointOwner } from "../../../shared/endpoints/server/records.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { targetRevision } from "../../../shared/actions/server/submissions.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { ProposalsRow } from "../../../shared/user-services/rows.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/modes.ts";
import { type SpaceContext, grantsOf } from "../context.ts";
import { isAllowedNow, isChildOf } from "./target-modes.ts";
import { notOwner } from "./caller-view.ts";

export async function targetCheck(
  context: SpaceContext,
  host: Caller,
  { endpoint, target, call }: TargetCheckArgs,
): Promise<TargetCheckAnswer> {
  if (context.settings.auth === "open") {
    throw notExecuted(ErrorCode.FailedPrecondition, "an open space does not record lifecycles", "skip the check");
  }
  if (!(await mayHost(context, host, endpoint))) throw notOwner(endpoint);
  const ledger = brokerLedgerStore(context.store, context.writer, context.space);
  if ((await targetRevision(ledger, target)) === undefined) {
    return { state: (await readHead(ledger, target))?.value.state === "active" ? "stale" : "unmapped" };
  }
  if (call === undefined) return { state: "current" };
  const { uid, ...principal } = call.caller;
  const allowed = await (call.mode === AuthzMode.Child
    ? isChildOf(grantsOf(context), { principal, uid }, target)
    : isAllowedNow(context, { principal, uid }, { endpoint, command: call.command }));
  return { state: "current", allowed };
}

/** The host of a user-owned service has no `serve` capability, but is named in its proposal, as is an unattended instance. */
async function mayHost(context: SpaceContext, { principal, uid }: Caller, endpoint: string): Promise<boolean> {
  const [owner, grant] = await Promise.all([
    endpointOwner(context, endpoint),
    bucketOf(context, "acl").readIfValid(ledgerKey.acl(principal, uid), AclRow),
  ]);
  if (owner !== principal.owner) return false;
  if (grant?.value.capabilities?.includes("serve") === true) return true;
  const row = await bucketOf(context, "records").read(recordKey("services", { owner }), ProposalsRow);
  return (
    row?.value.proposals.some((one) => one.endpoint === endpoint && [one.host.uid, one.instanceId].includes(uid)) ===
    true
  );
}

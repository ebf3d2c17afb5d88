/**
 * Decides whose runs and schedules a caller may see and control: its own, all of its owner's if it has the capability
 * `approve`, and everyone's if it is an admin or the operator. Access is this narrow because a run's steps can contain
 * anything that its starter can read.
 */
import { parseDotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { runNotFound } from "../store/run-table.ts";

/** The broker lets no other actor of this daemon's owner call this endpoint. */
export const isOperator = ({ me }: HostContext, { principal }: Pick<Caller, "principal">): boolean =>
  principal.owner === me.principal.owner;

/** Returns a function that says whether the caller has access to what a given actor (`owner.actor`, UID) started. */
export async function accessOf(
  host: HostContext,
  { principal, uid }: Caller,
): Promise<(starter: string, uid: string) => boolean> {
  if (isOperator(host, { principal })) return () => true;
  const { capabilities = [] } = (await host.store.acl.read(ledgerKey.acl(principal, uid), AclRow))?.value ?? {};
  if (capabilities.includes(Scope.Admin)) return () => true;
  if (capabilities.includes(CapabilityName.Approve))
    return (starter) => parseDotForm(starter)?.owner === principal.owner;
  return (_, starterUid) => starterUid === uid;
}

/** Throws `not-found` also for a run that the caller may not see. */
export async function requireRun(host: HostContext, caller: Caller, runId: string): Promise<RunRow> {
  const row = await host.table.read(runId);
  if (row === undefined) throw runNotFound(runId);
  if (row.starterUid === caller.uid || (await accessOf(host, caller))(row.startedBy, row.starterUid)) return row;
  throw runNotFound(runId);
}

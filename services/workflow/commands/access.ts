/**
 * Decides whose runs and schedules a caller may see and control: its own, all of its owner's if it has the capability
 * `approve`, and everyone's if it is an admin or the operator. Access is this narrow because a run's steps can contain
 * anything that its starter can read. The capability `review` shows everyone's runs, but gives no control over them.
 */
import { parseDotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { runNotFound } from "../store/run-table.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { grantAdvice } from "../../../shared/core/contract/grant-advice.ts";

/** The broker lets no other actor of this daemon's owner call this endpoint. */
export const isOperator = ({ me }: HostContext, { principal }: Pick<Caller, "principal">): boolean =>
  principal.owner === me.principal.owner;

/** Reviewing is reading a run, and offering an answer that the provisioner then checks. */
type Purpose = "control" | "review";

/** Returns a function that says whether the caller has access to what a given actor (`owner.actor`, UID) started. */
export async function accessOf(
  host: HostContext,
  { principal, uid }: Caller,
  purpose: Purpose = "control",
): Promise<(starter: string, uid: string) => boolean> {
  if (isOperator(host, { principal })) return () => true;
  const { capabilities = [] } = (await host.store.acl.read(ledgerKey.acl(principal, uid), AclRow))?.value ?? {};
  if (capabilities.includes(Scope.Admin)) return () => true;
  if (purpose === "review" && capabilities.includes(CapabilityName.Review)) return () => true;
  if (capabilities.includes(CapabilityName.Approve))
    return (starter) => parseDotForm(starter)?.owner === principal.owner;
  return (_, starterUid) => starterUid === uid;
}

/** Throws `not-found` also for a run that the caller may not see. */
export async function requireRun(
  host: HostContext,
  caller: Caller,
  runId: string,
  purpose: Purpose = "control",
): Promise<RunRow> {
  const row = await host.table.read(runId);
  const may = async (wanted: Purpose): Promise<boolean> =>
    (await accessOf(host, caller, wanted))(row?.startedBy ?? "", row?.starterUid ?? "");
  if (row !== undefined && (row.starterUid === caller.uid || (await may(purpose)))) return row;
  if (!(await may("review"))) {
    const { code, message, next } = runNotFound(runId);
    const advice = grantAdvice(caller.principal, "capability", CapabilityName.Review);
    throw notExecuted(code, message, `${next}; if it is someone else's, ${advice}`);
  }
  if (row === undefined) throw runNotFound(runId);
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `you may review run ${runId}, but not change it`,
    "ask the person who started it or an admin; the operator can resume or cancel it with --operator",
  );
}

/**
 * The caller policy: which actors an owner lets call its service (§13.1). The auth callout adds these commands to the
 * caller's JWT, and the service checks them again at each call.
 *
 * Invariant: an owner never changes a caller's grant, closes its connections or touches another owner's entries.
 */
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { recordFilter, recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { HeadRow } from "../../../shared/identity/rows/ledger.ts";
import { type ServiceArgs, type ServiceCaller, isApproved } from "../../../shared/user-services/contract.ts";
import { CallerPolicyRow, type Proposal } from "../../../shared/user-services/rows.ts";
import { commandsOfCaller } from "../../../shared/user-services/server/access.ts";
import type { LifecycleRef } from "../../../shared/identity/rows/runs.ts";
import { grantsOf } from "../context.ts";
import { type ServiceContext, recordsOf, scanRows, withStatuses } from "./store.ts";

type Grants = CallerPolicyRow["grants"];

/** These permissions must fit in the caller's JWT, and no single owner may use up that allowance. */
const MAX_PER_CALLER = 64;
const MAX_FROM_ONE_OWNER = 24;

/** The limits count subjects: a targeted command needs one for each of its modes, and any other command needs one. */
const subjectCount = (grants: Grants): number => grants.reduce((sum, { modes }) => sum + (modes?.length ?? 1), 0);

const commandsIn = (grants: readonly Pick<Grants[number], "endpoint" | "command">[], endpoint: string): string[] =>
  grants.filter((grant) => grant.endpoint === endpoint).map(({ command }) => command);

/** Includes the commands that the caller inherits. */
export async function allowedCommands(
  context: ServiceContext,
  endpoint: string,
  caller: LifecycleRef,
): Promise<string[]> {
  return [...new Set(commandsIn(await commandsOfCaller(grantsOf(context), caller), endpoint))];
}

async function activeUid(context: ServiceContext, actor: Principal): Promise<string | undefined> {
  const head = (await recordsOf(context).read(recordKey("lifecycle", actor), HeadRow))?.value;
  return head?.state === "active" ? head.lifecycleUid : undefined;
}

/**
 * Replaces what the actor may call at the endpoint; without `commands`, it may call every approved command. `proposals`
 * are the requests to serve that endpoint, approved or not.
 */
export async function allowCaller(
  context: ServiceContext,
  proposals: readonly Proposal[],
  { endpoint, actor, commands }: ServiceArgs<"allow">,
): Promise<ServiceCaller> {
  const approved = new Map<string, Grants[number]>();
  for (const { proposal, status } of await withStatuses(context, proposals)) {
    if (!isApproved(status)) continue;
    const { owner } = proposal.host;
    for (const command of proposal.commands) approved.set(command.command, { ...command, endpoint, owner });
  }
  if (approved.size === 0 && commands?.length !== 0) {
    throw notExecuted(ErrorCode.FailedPrecondition, `${endpoint} is not approved`, "see cotal service list");
  }
  const unknown = commands?.find((command) => !approved.has(command));
  if (unknown !== undefined) {
    throw badRequest(`${endpoint} has no approved command ${unknown}`, `use one of ${[...approved.keys()].join(", ")}`);
  }
  const uid = await activeUid(context, actor);
  if (uid === undefined) {
    throw notExecuted(ErrorCode.NotFound, `${dotForm(actor)} is not an active actor`, "it must have signed in once");
  }
  const grants = [...approved.values()].filter(({ command }) => commands?.includes(command) ?? true);
  await replaceGrants(context, { ...actor, uid }, endpoint, grants);
  return { id: dotForm(actor), commands: commandsIn(grants, endpoint) };
}

async function replaceGrants(
  { state }: ServiceContext,
  grantee: CallerPolicyRow["grantee"],
  endpoint: string,
  added: Grants,
): Promise<void> {
  await recordsOf(state).update(recordKey("servicepolicy", grantee), (current): CallerPolicyRow => {
    const before = current === undefined ? [] : CallerPolicyRow.parse(current).grants;
    const grants = [...before.filter((grant) => grant.endpoint !== endpoint), ...added];
    const own = grants.filter(({ owner }) => owner === added[0]?.owner);
    if (subjectCount(own) <= MAX_FROM_ONE_OWNER && subjectCount(grants) <= MAX_PER_CALLER) return { grantee, grants };
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `an actor can be allowed ${MAX_FROM_ONE_OWNER} commands by one owner, and ${MAX_PER_CALLER} in total`,
      `name fewer commands, or ask the operator to grant it the capability ${endpoint}`,
    );
  });
}

async function* granteesOf(context: ServiceContext, endpoint: string) {
  for await (const { value } of scanRows(context, recordFilter("servicepolicy"), CallerPolicyRow)) {
    const commands = commandsIn(value.grants, endpoint);
    if (commands.length > 0) yield { grantee: value.grantee, commands };
  }
}

export async function listCallers(context: ServiceContext, endpoint: string): Promise<ServiceCaller[]> {
  const callers: ServiceCaller[] = [];
  for await (const { grantee, commands } of granteesOf(context, endpoint)) {
    if ((await activeUid(context, grantee)) === grantee.uid) callers.push({ id: dotForm(grantee), commands });
  }
  return callers;
}

export async function removeAllCallers(context: ServiceContext, endpoint: string): Promise<void> {
  for await (const { grantee } of granteesOf(context, endpoint)) await replaceGrants(context, grantee, endpoint, []);
}

/**
 * Decides the target modes that the broker cannot enforce (§13.2). The broker has already limited the target to the
 * caller's owner. Both checks read the ledger on every call, and throw if they cannot.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { hasRedeemedHandle } from "../../../shared/delegation/server/handle-access.ts";
import type { BodyTarget } from "../../../shared/endpoints/contract/wire/envelope.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/modes.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { RunGrantRow, isRunActor, runGrantKey } from "../../../shared/identity/rows/runs.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { resolveCapabilities } from "../../../shared/identity/server/capabilities.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { commandsOfCaller } from "../../../shared/user-services/server/access.ts";
import { type SpaceContext, grantsOf } from "../context.ts";

/** The mode `child`: whether this lifecycle of the caller spawned the agent, or started the run, that is the target. */
export async function isChildOf(
  grants: Pick<LedgerStore, "read">,
  caller: Caller,
  target: BodyTarget,
): Promise<boolean> {
  if (isRunActor(target.actor)) {
    const run = (await readRow(grants, "auth", runGrantKey(target.actor), RunGrantRow))?.value;
    return run?.uid === target.lifecycleUid && run.starter.uid === caller.uid;
  }
  const row = (await readRow(grants, "auth", actorKey.actor(target), ActorRow))?.value;
  return row?.lifecycleUid === target.lifecycleUid && row.parent?.lifecycleUid === caller.uid;
}

/** The mode `ledger`: whether the caller is active and may use the command now, whatever its credential allows. */
export async function isAllowedNow(
  context: SpaceContext,
  caller: Caller,
  wanted: { readonly endpoint: string; readonly command: string },
): Promise<boolean> {
  const { space, now } = context;
  const { principal, uid } = caller;
  const ledger = brokerLedgerStore(context.store, context.writer, space);
  const [head, acl] = await Promise.all([
    readHead(ledger, principal),
    bucketOf(context, "acl").readIfValid(ledgerKey.acl(principal, uid), AclRow),
  ]);
  if (head?.value.state !== "active" || head.value.lifecycleUid !== uid) return false;
  const isWanted = ({ endpoint, command }: typeof wanted): boolean =>
    endpoint === wanted.endpoint && command === wanted.command;
  if ((await resolveCapabilities(ledger, acl?.value.capabilities ?? [])).commands.some(isWanted)) return true;
  if ((await commandsOfCaller(grantsOf(context), { ...principal, uid })).some(isWanted)) return true;
  return hasRedeemedHandle({ space, ledger, now }, caller, ({ commands }) =>
    commands.some((lent) => isWanted(lent) && lent.target?.mode === AuthzMode.Ledger),
  );
}

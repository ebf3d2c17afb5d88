/**
 * Finds the commands of user-owned services that a caller may use: those that owners allow it, and those that it
 * inherits from whoever started it (§13.1).
 *
 * Invariants
 * 1. Nothing is copied to a child. Each lookup reads its ancestors' current policies, so a child never has more than
 *    they do, and removing a caller removes its children.
 * 2. Only commands whose owner lets them be passed on are inherited. A run inherits all of those, and an agent the ones
 *    that its `inheritedCapabilities` cover.
 * 3. Only an active lifecycle passes anything on. A successor with the same name has another UID, and passes on nothing.
 */
import { parseCapability } from "../../endpoints/contract/wire/capabilities.ts";
import type { GrantedCommand } from "../../endpoints/permissions.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import { ActorRow, actorKey } from "../../identity/rows/actors.ts";
import { type LifecycleRef, RunGrantRow, isRunActor, runGrantKey } from "../../identity/rows/runs.ts";
import { resolveCapabilities } from "../../identity/server/capabilities.ts";
import { type LedgerStore, readRow } from "../../identity/server/store.ts";
import { CallerPolicyRow, type ServiceGrant, isPassedOn } from "../rows.ts";

type Ledger = Pick<LedgerStore, "read">;
export type ServiceCommand = GrantedCommand & Pick<ServiceGrant, "passOn">;

/** The commands that owners allow this lifecycle itself. A damaged policy allows nothing, and is not an error. */
export async function directCommands(ledger: Ledger, uid: string): Promise<ServiceCommand[]> {
  const policy = await ledger.read("records", recordKey("servicepolicy", { uid }));
  const grants = policy.kind === "value" ? CallerPolicyRow.safeParse(policy.value).data?.grants : undefined;
  return (grants ?? []).map((grant) => ({ ...grant, scatter: false }));
}

/** The commands that an agent inherits from its parent. For any other actor, this reads nothing. */
export async function inheritedCommands(ledger: Ledger, row: ActorRow): Promise<ServiceCommand[]> {
  const { parent, inheritedCapabilities } = row;
  if (parent === undefined || inheritedCapabilities === undefined) return [];
  const [ofParent, covered] = await Promise.all([
    commandsOfCaller(ledger, { ...parent, uid: parent.lifecycleUid }),
    resolveCapabilities(ledger, inheritedCapabilities),
  ]);
  return ofParent
    .filter(isPassedOn)
    .filter(({ endpoint, command }) =>
      covered.commands.some((other) => other.endpoint === endpoint && other.command === command),
    );
}

/** All the commands of an active actor. */
export async function commandsOfActor(ledger: Ledger, row: ActorRow): Promise<ServiceCommand[]> {
  return (await Promise.all([directCommands(ledger, row.lifecycleUid), inheritedCommands(ledger, row)])).flat();
}

/** All the commands of any caller. The recursion ends, because an agent's lifecycle is younger than its parent's. */
export async function commandsOfCaller(ledger: Ledger, caller: LifecycleRef): Promise<ServiceCommand[]> {
  if (isRunActor(caller.actor)) {
    const run = (await readRow(ledger, "auth", runGrantKey(caller.actor), RunGrantRow))?.value;
    if (run?.state !== "active" || run.uid !== caller.uid) return [];
    return (await commandsOfCaller(ledger, run.starter)).filter(isPassedOn);
  }
  const row = (await readRow(ledger, "auth", actorKey.actor(caller), ActorRow))?.value;
  // A chat session has no actor row.
  if (row === undefined) return directCommands(ledger, caller.uid);
  return row.state === "active" && row.lifecycleUid === caller.uid ? commandsOfActor(ledger, row) : [];
}

/** Whether an actor that may pass these services on can give a child the capability. No owner can allow `@all`. */
export function isInheritable(capability: string, services: readonly string[]): boolean {
  const parsed = parseCapability(capability);
  return parsed?.kind === "endpoint" && !parsed.scatter && services.includes(parsed.endpoint);
}

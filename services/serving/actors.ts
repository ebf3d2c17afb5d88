/** Looks up callers in the identity ledger. Nothing is cached, so a revocation applies to the next request. */
import { type LedgerStore, readRow } from "../../shared/identity/server/store.ts";
import { readHead } from "../../shared/identity/server/transitions.ts";
import type { Principal } from "../../shared/core/contract/principals.ts";
import type { AuthMode } from "../../shared/core/contract/space-settings.ts";
import { containsCapability } from "../../shared/endpoints/contract/wire/capabilities.ts";
import { ActorRow, actorKey } from "../../shared/identity/rows/actors.ts";
import { AclRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { isRunActor } from "../../shared/identity/rows/runs.ts";

export type ActiveActor = {
  readonly lifecycleUid: string;
  /** Increases when the actor's credentials are rotated. */
  readonly processEpoch: number;
  readonly capabilities: readonly string[];
};

/** Returns `undefined` for an actor that is unknown or revoked, or whose permissions depend on a parent actor's. */
export type ReadActor = (who: Principal) => Promise<ActiveActor | undefined>;

type Ledger = Pick<LedgerStore, "read">;

export const actorReader =
  (ledger: Ledger, mode: AuthMode): ReadActor =>
  (who) =>
    mode === "user" ? readGrantedActor(ledger, who) : readMintedActor(ledger, who);

export const mayUse = ({ capabilities }: ActiveActor, endpoint: string): boolean =>
  capabilities.some((held) => containsCapability(held, endpoint));

/** In a space with sign-in, the capabilities come from the actor's grant. */
async function readGrantedActor(ledger: Ledger, who: Principal): Promise<ActiveActor | undefined> {
  const [grant, head] = await Promise.all([
    readRow(ledger, "auth", actorKey.actor(who), ActorRow),
    readHead(ledger, who),
  ]);
  if (grant?.value.state !== "active" || grant.value.parent !== undefined) return undefined;
  const { lifecycleUid, capabilities } = grant.value;
  // A lifecycle gets its head, at epoch 1, when it first signs in. An actor that only uses HTTP never does.
  if (head?.value.lifecycleUid !== lifecycleUid) return { lifecycleUid, capabilities, processEpoch: 1 };
  return head.value.state === "active"
    ? { lifecycleUid, capabilities, processEpoch: head.value.processEpoch }
    : undefined;
}

/** A credential from an earlier version has no stored grant, so the capabilities come from the lifecycle's ACL row. */
async function readMintedActor(ledger: Ledger, who: Principal): Promise<ActiveActor | undefined> {
  const [grant, head] = await Promise.all([
    readRow(ledger, "auth", actorKey.actor(who), ActorRow),
    readHead(ledger, who),
  ]);
  if (head?.value.state !== "active") return undefined;
  const isManaged = grant?.value.kind === "managed" && grant.value.lifecycleUid === head.value.lifecycleUid;
  if (isManaged || isRunActor(who.actor)) return undefined;
  const { lifecycleUid, processEpoch } = head.value;
  const acl = await readRow(ledger, "acl", ledgerKey.acl(who, lifecycleUid), AclRow);
  return acl && { lifecycleUid, processEpoch, capabilities: acl.value.capabilities ?? [] };
}

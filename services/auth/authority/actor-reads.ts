/**
 * Reads actor rows, which store grants, and checks a delegated grant against its chain of parent actors.
 *
 * Invariant: an actor is limited by the current grant of every ancestor. Revoking, retiring or narrowing a parent
 * affects its children immediately.
 */
import { type LedgerStore, type Row, readRow, corrupt } from "../../../shared/identity/server/store.ts";
import { type Principal, dotForm, samePrincipal } from "../../../shared/core/contract/principals.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { excessDelegation } from "./envelope.ts";

/** Maximum length of a delegation chain. */
export const MAX_DEPTH = 8;

/** Throws `failed-precondition` if the row is corrupt. */
export async function readActor(ledger: LedgerStore, who: Principal): Promise<Row<ActorRow> | undefined> {
  const key = actorKey.actor(who);
  const row = await readRow(ledger, "auth", key, ActorRow);
  if (row === undefined || samePrincipal(row.value, who)) return row;
  throw corrupt(key, "names another actor");
}

/** Returns why the actor's ancestors do not permit its grant, or `undefined` if they do. */
export async function delegationViolation(ledger: LedgerStore, row: ActorRow): Promise<string | undefined> {
  let child = row;
  for (let depth = 0; child.parent !== undefined; depth += 1) {
    if (depth === MAX_DEPTH) return `it is delegated more than ${MAX_DEPTH} times`;
    const { lifecycleUid, ...parentPrincipal } = child.parent;
    const parent = (await readActor(ledger, parentPrincipal))?.value;
    if (parent?.state !== "active" || parent.lifecycleUid !== lifecycleUid) {
      return `its parent ${dotForm(parentPrincipal)} is no longer granted`;
    }
    const excess = excessDelegation(parent, child);
    if (excess !== undefined) return `${excess}, which its parent ${dotForm(parentPrincipal)} may not`;
    child = parent;
  }
  return undefined;
}

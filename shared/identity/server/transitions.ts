/**
 * State transitions for gates and heads. A gate controls whether a lifecycle can get credentials. A head points from an
 * alias (`owner.actor`) to its current lifecycle.
 *
 * Invariant: every new state comes from the state machine and is written by compare-and-set. After a conflict the row
 * is reread, and the machine decides whether the step still applies.
 */
import { retryOnConflict } from "../../core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { type Principal, dotForm, samePrincipal } from "../../core/contract/principals.ts";
import { type GateStep, stepGate } from "../rows/gate-machine.ts";
import { type HeadStep, stepHead } from "../rows/head-machine.ts";
import { GateRow, HeadRow, ledgerKey } from "../rows/ledger.ts";
import { type LedgerStore, type Row, readRow, putRow, corrupt } from "./store.ts";

/** Throws `failed-precondition` if the row names another alias (§13.1). */
export async function readHead(store: Pick<LedgerStore, "read">, who: Principal): Promise<Row<HeadRow> | undefined> {
  const key = ledgerKey.head(who);
  const found = await readRow(store, "records", key, HeadRow);
  if (found === undefined || samePrincipal(found.value, who)) return found;
  throw corrupt(key, "names another alias");
}

export const readGate = (store: Pick<LedgerStore, "read">, uid: string): Promise<Row<GateRow> | undefined> =>
  readRow(store, "auth", ledgerKey.gate(uid), GateRow);

/** `moved`: this call wrote the step. `done`: it was already applied. `refused`: the row's state (`now`) forbids it. */
export type LedgerTransition<T> =
  | { readonly kind: "moved" | "done"; readonly now: Row<T> }
  | { readonly kind: "refused"; readonly now: Row<T> | undefined };

export const moveGate = (store: LedgerStore, uid: string, step: GateStep): Promise<LedgerTransition<GateRow>> =>
  applyLedgerTransition(
    () => readGate(store, uid),
    (gate) => stepGate(gate, step),
    (row, found) => putRow(store, "auth", ledgerKey.gate(uid), row, found),
  );

export const moveHead = (store: LedgerStore, who: Principal, step: HeadStep): Promise<LedgerTransition<HeadRow>> =>
  applyLedgerTransition(
    () => readHead(store, who),
    (head) => stepHead(head, step),
    (row, found) => putRow(store, "records", ledgerKey.head(who), row, found),
  );

const MAX_ATTEMPTS = 8;

type Move<T> = { readonly kind: "move"; readonly row: T } | { readonly kind: "done" | "refused" };

/** Reads a row, computes its next state and writes it, retrying on conflict. */
export function applyLedgerTransition<T>(
  read: () => Promise<Row<T> | undefined>,
  decide: (found: T | undefined) => Move<T>,
  write: (row: T, found: Row<T> | undefined) => Promise<number>,
): Promise<LedgerTransition<T>> {
  return retryOnConflict<LedgerTransition<T>>(MAX_ATTEMPTS, async () => {
    const now = await read();
    const move = decide(now?.value);
    if (move.kind === "move") return { kind: "moved", now: { value: move.row, revision: await write(move.row, now) } };
    return move.kind === "done" && now !== undefined ? { kind: "done", now } : { kind: "refused", now };
  });
}

export function describeGate(gate: GateRow | undefined): string {
  if (gate === undefined) return "missing";
  return gate.state === "open" ? "open" : `${gate.state}, held by ${gate.op.kind} ${gate.op.opId}`;
}

export function requireHeadTransition(result: LedgerTransition<HeadRow>, who: Principal): Row<HeadRow> {
  if (result.kind !== "refused") return result.now;
  const { now } = result;
  const state = now === undefined ? "has no lifecycle" : `is ${now.value.state} under ${now.value.lifecycleUid}`;
  throw new CotalError(ErrorCode.FailedPrecondition, `${dotForm(who)} ${state}: another operation has changed it`, {
    outcome: Outcome.NotExecuted,
    next: "check its current lifecycle, and try again with that one if intended",
  });
}

/** Reads and changes a budget's row. */
import { isDeepStrictEqual } from "node:util";
import { BudgetRow, type BudgetRef, budgetKey } from "../../../shared/workflows/rows/budget.ts";
import type { HostContext } from "../context.ts";
import { emptyRow, updateClock } from "./accounting.ts";

export type StoredBudget = { readonly value: BudgetRow; readonly revision: number };

export async function readBudget({ store }: HostContext, ref: BudgetRef): Promise<StoredBudget> {
  return (await store.workflow.read(budgetKey(ref), BudgetRow)) ?? { value: emptyRow(), revision: 0 };
}

/** `change` edits the row in place, and may be called several times. Nothing is written if it changes nothing. */
export async function changeBudget(
  host: HostContext,
  ref: BudgetRef,
  change: (row: BudgetRow) => void,
): Promise<StoredBudget & { readonly hasChanged: boolean }> {
  for (;;) {
    const stored = await readBudget(host, ref);
    const value = structuredClone(stored.value);
    change(value);
    updateClock(value, host.now());
    if (isDeepStrictEqual(value, stored.value)) return { ...stored, hasChanged: false };
    const revision = await host.store.workflow.tryPut(budgetKey(ref), value, { ifRevision: stored.revision });
    if (revision !== undefined) return { value, revision, hasChanged: true };
  }
}

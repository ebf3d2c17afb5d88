/**
 * Budgets of work. Code reports its work in units that depend only on the schema and the value, never on a clock or a
 * cache, so every machine gives the same result. A unit takes up to about 0.3 µs on a slow machine.
 */

/** Aborts metered work. The code that started the budget catches it. */
export class OverBudget extends Error {
  override readonly name = "OverBudget";
}

export type Meter = {
  begin(budget: number): void;
  /** Throws `OverBudget` once the budget is exceeded. */
  spend(units: number): void;
  /** Units spent since `begin`. */
  spent(): number;
};

export function createMeter(): Meter {
  let limit = 0;
  let spent = 0;
  return {
    begin(budget) {
      limit = budget;
      spent = 0;
    },
    spend(units) {
      spent += units;
      if (spent > limit) throw new OverBudget();
    },
    spent: () => spent,
  };
}

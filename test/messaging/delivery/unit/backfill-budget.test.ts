/** Backfill rate limits per lifecycle and per owner. */
import { expect, test } from "vitest";
import { MAX_BEHIND, createBackfillBudget } from "../../../../services/delivery/fanout/backfill-budget.ts";
import { principal } from "../../../../shared/core/contract/principals.ts";

const lifecycle = (owner: string, actor: string) => ({
  key: `${owner}.${actor}`,
  principal: principal(`u_${owner.repeat(26)}`, actor),
  uid: "u".repeat(26),
});
const MINUTE = 60_000;

test("a lifecycle gets two full backfills, refilled over time, and a current frontier costs nothing", () => {
  let now = 0;
  const { take } = createBackfillBudget(() => now);
  const [one, other] = [lifecycle("a", "one"), lifecycle("b", "other")];
  expect([take(one, MAX_BEHIND), take(one, MAX_BEHIND), take(one, 1), take(one, 0), take(one, -5)]).toEqual([
    true,
    true,
    false,
    true,
    true,
  ]);
  expect(take(other, MAX_BEHIND)).toBe(true);
  now += MINUTE;
  expect([take(one, MAX_BEHIND), take(one, MAX_BEHIND)]).toEqual([true, false]);
});

test("an owner's lifecycles share a budget that is separate from other owners'", () => {
  const { take } = createBackfillBudget(() => 0);
  const mine = Array.from({ length: 20 }, (_, n) => take(lifecycle("a", `a${n}`), MAX_BEHIND));
  expect(mine.filter(Boolean)).toHaveLength(6);
  expect(take(lifecycle("b", "b"), MAX_BEHIND)).toBe(true);
});

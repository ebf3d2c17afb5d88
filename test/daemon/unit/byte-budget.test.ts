/** The limit on the bytes that a process holds. */
import { expect, test } from "vitest";
import { ByteBudget } from "../../../shared/core/async/byte-budget.ts";

const MIB = 2 ** 20;

test("large requests share the limit, and one holder cannot take all of it", () => {
  const budget = new ByteBudget(4 * MIB);
  const first = budget.hold(3 * MIB, "ann");
  expect(budget.hold(MIB, "ann")).toBeUndefined();
  expect(budget.hold(MIB, "bob")).toBeDefined();
  expect(budget.hold(MIB)).toBeUndefined();
  first.reduceTo(2 * MIB);
  expect(budget.hold(MIB, "ann")).toBeDefined();
});

test("small requests still fit when large ones have used the limit, but not without end", () => {
  const budget = new ByteBudget(MIB);
  budget.hold(MIB);
  const holds = Array.from({ length: 2000 }, () => budget.hold(1024));
  expect(holds.filter(Boolean)).toHaveLength(1024);
});

test("a hold is given back once, and a listener sees each change and refusal", () => {
  const budget = new ByteBudget(MIB);
  const events = [];
  budget.listen({ onHeld: (bytes) => events.push(bytes), onRefused: () => events.push("refused") });
  const hold = budget.hold(MIB);
  budget.hold(MIB);
  hold.release();
  hold.release();
  expect(events).toEqual([MIB, "refused", 0]);
});

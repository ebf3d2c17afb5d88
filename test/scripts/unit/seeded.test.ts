/** A biased generator does not fail the tests that use it. It only keeps them from trying some of their cases. */
import { expect, test } from "vitest";
import { seeded } from "../../support/random/seeded.ts";

const DRAWS = 20_000;
const SEEDS = [0, 1, 7, 2 ** 31 - 1];

/** Each of the outcomes occurs, within five standard deviations of its share. */
function expectEven(draw: () => unknown, outcomes: number): void {
  const counts = new Map<unknown, number>();
  for (let count = 0; count < DRAWS; count += 1) {
    const outcome = draw();
    counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  }
  const expected = DRAWS / outcomes;
  expect(counts.size).toBe(outcomes);
  for (const count of counts.values()) expect(Math.abs(count - expected)).toBeLessThan(5 * Math.sqrt(expected));
}

test.each(SEEDS)("with seed %d, choices are even and do not depend on the previous one", (seed) => {
  const random = seeded(seed);
  expectEven(() => random.pick(["before", "after"]), 2);
  expectEven(() => random.chance(0.5), 2);
  expectEven(() => random.bytes(1)[0], 256);
  expectEven(() => random.int(0, 2 ** 20 - 1) % 16, 16);
  expectEven(() => `${random.int(2, 26)} ${random.pick(["before", "after"])}`, 50);
});

test("int includes both bounds, and chance follows its share", () => {
  const random = seeded(1);
  expect(new Set(Array.from({ length: 200 }, () => random.int(-1, 2)))).toEqual(new Set([-1, 0, 1, 2]));
  const hits = Array.from({ length: DRAWS }, () => random.chance(0.1)).filter(Boolean);
  expect(hits.length / DRAWS).toBeCloseTo(0.1, 1);
});

test("a seed gives the same values every time, and other values than another seed", () => {
  const valuesOf = (seed: number): number[] => {
    const random = seeded(seed);
    return Array.from({ length: 20 }, () => random.int(0, 1000));
  };
  expect(valuesOf(1)).toEqual(valuesOf(1));
  expect(valuesOf(1)).not.toEqual(valuesOf(2));
});

/** How duplicates are remembered, and how often they are fetched. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { createDuplicateBackoff } from "../../../shared/client/inbox/duplicate-backoff.ts";
import { FingerprintSet, fingerprintOf } from "../../../shared/client/inbox/fingerprints.ts";

test("a fingerprint set behaves like a set of strings", () => {
  const keys = Array.from({ length: 30 }, (_, n) => ["\0".repeat(n), `${"\uffff".repeat(n * 30)}a`, `id${n}`]).flat();
  const steps = fc.array(fc.tuple(fc.constantFrom("add", "delete"), fc.constantFrom(...keys)), { minLength: 300 });
  const property = fc.property(steps, (operations) => {
    const [set, model] = [new FingerprintSet(), new Set<string>()];
    for (const [operation, key] of operations) {
      set[operation](fingerprintOf(key));
      model[operation](key);
    }
    expect(keys.map((key) => set.has(fingerprintOf(key)))).toEqual(keys.map((key) => model.has(key)));
    expect(set.size).toBe(model.size);
  });
  fc.assert(property, { seed: 1, numRuns: 20 });
});

test("the pause grows only while small rounds stay slow", () => {
  let time = 0;
  const backoff = createDuplicateBackoff(() => time);
  const round = (size: number, durationMs: number): number | undefined => {
    for (let backlog = size - 1; backlog > 0; backlog -= 1) expect(backoff.onDuplicate(backlog)).toBeUndefined();
    time += durationMs;
    return backoff.onDuplicate(0);
  };
  expect([500, 500, 500, 20, 1].map((ms) => round(10, ms))).toEqual([950, 950, 4950, 2000, 950]);
  backoff.reset();
  expect([10, 10, 10, 101].map((size) => round(size, 500))).toEqual([950, 950, 4950, 950]);
});

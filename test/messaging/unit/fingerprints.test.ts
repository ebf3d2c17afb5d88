/** The compact set in which handled messages are remembered. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { FingerprintSet, fingerprintOf } from "../../../shared/messaging/client/inbox/fingerprints.ts";

test("a fingerprint set behaves like a set of strings", async () => {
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
  await fc.assert(property, { seed: 1, numRuns: 20 });
});

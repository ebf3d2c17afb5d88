import * as fc from "fast-check";
import { expect, test } from "vitest";
import { TransientMap } from "../../../shared/core/async/transient-map.ts";

test("holds the same entries in the same order as a Map, however often it becomes empty", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), fc.nat(2), fc.nat())), (steps) => {
      const [actual, expected] = [new TransientMap<number, number>(), new Map<number, number>()];
      for (const [isSet, key, value] of steps) {
        if (isSet) for (const map of [actual, expected]) map.set(key, value);
        const [wasDeleted, shouldBeDeleted] = isSet ? [] : [actual.delete(key), expected.delete(key)];
        expect(wasDeleted).toBe(shouldBeDeleted);
        expect([actual.size, actual.get(key), [...actual]]).toEqual([expected.size, expected.get(key), [...expected]]);
      }
    }),
  );
});

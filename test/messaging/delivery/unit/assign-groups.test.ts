import { expect, test } from "vitest";
import { type FanoutState, nextAssignment } from "../../../../services/provisioner/messaging/assign-groups.ts";
import { memberHash } from "../../../../shared/messaging/rows.ts";

const membersOf = (count: number, seed = 0) =>
  Array.from({ length: count }, (_, n) => ({ hash: memberHash(`${seed}.${n}`), memberships: 100 }));
const NEW: FanoutState = { processes: ["a", "b", "c"], members: [], groups: 1, mayChange: "up", current: undefined };

test.each([3, 4, 5, 6, 10, 30])(
  "each of three processes gets a fifth of %i members, and then nothing moves",
  (count) => {
    for (let seed = 0; seed < 100; seed += 1) {
      const members = membersOf(count, seed);
      const current = nextAssignment({ ...NEW, members });
      const writers = current?.writers ?? [];
      for (const name of NEW.processes) {
        const own = members.filter(({ hash }) => writers[hash % writers.length] === name);
        expect(own.length / count).toBeGreaterThanOrEqual(0.2);
      }
      expect(
        nextAssignment({ ...NEW, members, current, groups: writers.length, mayChange: "up-or-down" }),
      ).toBeUndefined();
    }
  },
);

test.each([0, 1, 1000])("%i members get one group for each process", (count) => {
  expect(nextAssignment({ ...NEW, members: membersOf(count) })?.writers.toSorted()).toEqual(["a", "b", "c"]);
});

test("members that join later are spread too, unless they have few memberships", () => {
  const inOneGroup = (memberships: number) => [0, 3, 6].map((hash) => ({ hash, memberships }));
  const spread = { ...NEW, groups: 3, current: nextAssignment(NEW) };
  expect(nextAssignment({ ...spread, members: inOneGroup(1) })).toBeUndefined();
  expect(nextAssignment({ ...spread, members: inOneGroup(100) })?.writers).toHaveLength(4);
});

test("the number of groups changes only as permitted", () => {
  expect(nextAssignment({ ...NEW, mayChange: "no" })?.writers).toEqual(["a"]);
  const alone = { ...NEW, processes: ["a"], groups: 3 };
  const current = nextAssignment(alone);
  expect(current?.writers).toEqual(["a", "a", "a"]);
  expect(nextAssignment({ ...alone, current, mayChange: "up-or-down" })?.writers).toEqual(["a"]);
});

/** The space check, between a change to the number of member groups and the delivery service's switch to it. */
import { expect, onTestFinished, test } from "vitest";
import { groups as checkGroups } from "../../services/provisioner/check/groups.ts";
import { groupLease, takeLease } from "../../shared/core/broker/leases/lease.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { startSpace } from "../support/spaces/space.ts";
import { inGroups } from "../support/spaces/member-groups.ts";

const AN_HOUR = 3_600_000;

/** The test holds the leases itself, because a delivery service cannot be made to delay its switch. */
async function spaceWith({ wanted, held }) {
  const space = await startSpace({ delivery: false });
  onTestFinished(() => space.stop());
  const store = await space.store();
  for (const group of held) {
    const { hold } = await takeLease(store, groupLease("main", group), { holder: "test", principal: "test" });
    await hold.renew(true);
  }
  await inGroups(store, wanted);
  const context = { store, space: "main", names: spaceNames("main"), settings: { auth: "static" } };
  const now = Date.now();
  // The check first reads the clock to find the age of the setting. Its later reads are for the age of the leases.
  const findingsAfter = async (ageMs) => {
    const times = [now + ageMs];
    const findings = await checkGroups(context, async () => times.shift() ?? now);
    return findings.map(({ level, message }) => `${level}: ${message}`);
  };
  return findingsAfter;
}

test("a new group without a writer is an error only once the switch is overdue", async () => {
  const findingsAfter = await spaceWith({ wanted: 2, held: [0] });
  expect(await findingsAfter(0)).toEqual([]);
  expect(await findingsAfter(AN_HOUR)).toEqual([expect.stringMatching(/^error: member group 1 has no writer/)]);
});

test("a removed group that still has a writer is a warning only once the switch is overdue", async () => {
  const findingsAfter = await spaceWith({ wanted: 1, held: [0, 1] });
  expect(await findingsAfter(0)).toEqual([]);
  expect(await findingsAfter(AN_HOUR)).toEqual([expect.stringMatching(/^warning: .* not yet switched to 1/)]);
});

test("a recent change does not hide that no process writes any group", async () => {
  const findingsAfter = await spaceWith({ wanted: 2, held: [] });
  expect(await findingsAfter(0)).toEqual([expect.stringMatching(/^error: member group 0 has no writer/)]);
});

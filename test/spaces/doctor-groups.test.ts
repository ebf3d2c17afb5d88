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
  // The clock stands still, so that the leases do not expire.
  const now = Date.now();
  const findingsWithin = async (switchMs) => {
    const findings = await checkGroups(context, () => now, switchMs);
    return findings.map(({ level, message }) => `${level}: ${message}`);
  };
  return { during: () => findingsWithin(AN_HOUR), overdue: () => findingsWithin(0) };
}

const pending = (count) => `warning: the delivery service has not yet switched to ${count} member groups`;
const noWriter = (group) => expect.stringContaining(`error: member group ${group} has no writer`);

test("a new group without a writer is a warning, and an error once the switch is overdue", async () => {
  const { during, overdue } = await spaceWith({ wanted: 2, held: [0] });
  expect(await during()).toEqual([pending(2)]);
  expect(await overdue()).toEqual([noWriter(1)]);
});

test("a removed group that still has a writer is a warning", async () => {
  const { during, overdue } = await spaceWith({ wanted: 1, held: [0, 1] });
  expect(await during()).toEqual([pending(1)]);
  expect(await overdue()).toEqual([pending(1)]);
});

test("a recent change does not hide that no process writes any group", async () => {
  const { during } = await spaceWith({ wanted: 2, held: [] });
  expect(await during()).toEqual([noWriter(0), pending(2)]);
});

test("there is no finding once every group has a writer", async () => {
  const { during, overdue } = await spaceWith({ wanted: 2, held: [0, 1] });
  expect(await during()).toEqual([]);
  expect(await overdue()).toEqual([]);
});

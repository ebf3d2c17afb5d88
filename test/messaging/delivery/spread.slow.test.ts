/** The provisioner and the delivery service agree on who writes each member group. scaling.long.test.ts adds traffic. */
import { expect, onTestFinished, test } from "vitest";
import { groupLease, readLease } from "../../../shared/core/broker/leases/lease.ts";
import { readAssignment } from "../../../shared/messaging/server/group-assignment.ts";
import { startSpace } from "../../support/spaces/space.ts";

test("each of two delivery processes holds the group that the provisioner has assigned to it", async () => {
  const space = await startSpace();
  onTestFinished(() => space.stop());
  await space.startDelivery().ready();
  const store = await space.store();
  const assigned = async () => (await readAssignment({ store, space: "main" }))?.value.writers ?? [];
  const holderOf = async (group: number) => (await readLease(store, groupLease("main", group)))?.row.holder;

  await expect.poll(async () => new Set(await assigned()).size).toBe(2);

  for (const [group, writer] of (await assigned()).entries())
    await expect.poll(() => holderOf(group)).toMatch(`${writer}.`);
});

import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { POOL_ENDPOINT, poolEndpoint, textPool } from "../support/endpoints/pool-endpoint.ts";
import { startSpace } from "../support/spaces/space.ts";

test("a larger capacity applies at once, also on the provisioner that did not register it", async () => {
  const space = await startSpace();
  onTestFinished(space.stop);
  await space.anotherProvisioner();
  const pools = await poolEndpoint(space, [textPool("small", { capacity: 1 })]);
  space.defer(pools.close);
  const submit = () => pools.caller.submit(POOL_ENDPOINT, "small", "");
  await submit();

  // The broker chooses the provisioner for each step, so one round may use only one of them.
  for (let capacity = 2; capacity <= 8; capacity += 1) {
    await expect(submit()).rejects.toThrow(`is full: its capacity is ${capacity - 1}`);
    await pools.register(capacity, [textPool("small", { capacity })]);
    await submit();
  }
});

test("W135.04 a repeated lease returns the same lease from either provisioner, also after a restart", async () => {
  const space = await startSpace();
  onTestFinished(space.stop);
  await space.anotherProvisioner();
  const pools = await poolEndpoint(space, [textPool("jobs", { leaseMs: 600_000 })]);
  space.defer(pools.close);
  const worker = await pools.openWorker("ann");
  for (const text of ["first", "second"]) await pools.caller.submit(POOL_ENDPOINT, "jobs", text);
  const lease = async (key: string) => (await worker.call(POOL_ENDPOINT, "lease", { pool: "jobs", key })).data;

  const first = await lease("repeated");
  expect(first).toMatchObject({ leases: [{ args: "first" }] });
  // The broker chooses the provisioner for each call.
  for (let repeat = 0; repeat < 16; repeat += 1) expect(await lease("repeated")).toEqual(first);
  await space.provisioner.kill();
  await space.provisioner.restart();
  expect(await lease("repeated")).toEqual(first);
  // A call returns nothing if the broker redelivers the leased item to it.
  await expect
    .poll(() => lease(randomUUID()), { timeout: 30_000 })
    .toMatchObject({ leases: [{ args: "second", attempt: 1 }] });
});

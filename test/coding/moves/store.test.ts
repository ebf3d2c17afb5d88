/** What managers store for a task, on a real broker. */
import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { removeExpiredGroups } from "../../../coding/manager/assignments/expiry.ts";
import { AssignmentStore } from "../../../coding/manager/assignments/store.ts";
import { type Bucket, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";

const HOUR_MS = 3_600_000;
const ROW = { v: 1, owner: "ann", agents: 2, personas: [], commands: [], since: 0 };

let space: TestSpace;
let records: Bucket;
let store: AssignmentStore;

beforeAll(async () => {
  space = await startSpace({ auth: "open", delivery: false });
  records = bucketOf({ store: await space.store(), space: "main" }, "records");
  store = new AssignmentStore(records);
});
afterAll(() => space.stop());

async function addTask(run: string, tip: string, endedAt?: number): Promise<void> {
  const location = { manager: "a", token: run, source: "shop", formerManagers: [], isRestored: true };
  await store.create({ ...ROW, run, group: run, location, endedAt });
  const pack = { ...(await store.putPack(run, randomBytes(10))), heads: [tip] };
  const record = { name: "work", branch: "work", owner: "ann", run, forks: [], start: "base", createdAt: 0 };
  await store.putWorktree(run, { v: 1, savedBy: "a", record, tip, pack }, undefined);
}

test("stored work is removed an hour after its last run ends, or after a week if it has not landed", async () => {
  await addTask("landed", "base", 0);
  await addTask("unlanded", "work", 0);
  await addTask("continued", "work", 0);
  await store.create({ ...ROW, run: "follow-up", group: "continued" });
  const remainingAfter = async (hours: number): Promise<string[]> => {
    await removeExpiredGroups(store, hours * HOUR_MS);
    const rows = await Array.fromAsync(records.rows({ filter: "taskwork.>", limit: 100, via: "leader" }));
    const withWork = new Set(rows.filter(({ kind }) => kind !== "marker").map(({ key }) => key.split(".")[1]));
    expect((await new AssignmentStore(records).groups()).map(({ id }) => id)).toEqual([...withWork]);
    return [...withWork];
  };
  expect(await remainingAfter(0.9)).toEqual(["landed", "unlanded", "continued"]);
  expect(await remainingAfter(167)).toEqual(["unlanded", "continued"]);
  expect(await remainingAfter(169)).toEqual(["continued"]);
});

test("of two managers that move a task at once, one succeeds, and the earlier token is refused", async () => {
  await addTask("moved", "work");
  await store.assertCurrent("moved", "moved");
  const group = (await store.groups()).find(({ id }) => id === "moved");
  const moves = await Promise.all(["b", "c"].map((manager) => store.relocate(group, { manager, token: manager })));
  expect(moves.filter(Boolean)).toHaveLength(1);
  await expect(store.assertCurrent("moved", "moved")).rejects.toThrow("the task has moved");
  expect((await store.ofRun("ann", "moved"))?.location.manager).toBe(moves[0] ? "b" : "c");
  expect(await store.ofRun("bob", "moved")).toBeUndefined();
});

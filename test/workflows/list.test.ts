/** Listing runs from rows in a real bucket, which this host did not write: the order, the totals and the reads. */
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { notableRuns } from "../../console/server/runs/notable.ts";
import { eraseRuns } from "../../services/workflow/commands/erase.ts";
import { listRuns } from "../../services/workflow/commands/list.ts";
import type { HostContext } from "../../services/workflow/context.ts";
import { followRunActors } from "../../services/workflow/store/run-actors.ts";
import { createRunTable } from "../../services/workflow/store/run-table.ts";
import { openStore } from "../../services/workflow/store/store.ts";
import { leaderNext } from "../../shared/core/broker/storage/leader.ts";
import { createStream } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { runActor } from "../../shared/identity/rows/runs.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { until } from "../support/until.ts";

const OPERATOR = { principal: { owner: "system", actor: "operator" }, uid: "o".repeat(26) };
const ANN = { principal: { owner: "ann", actor: "cli" }, uid: "a".repeat(26) };
const STATES = ["completed", "failed", "cancelled", "completed", "running"];

let broker: TestBroker;
let nc: NatsConnection;

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
});
afterAll(() => nc.close().then(() => broker.stop()));

/** As after a restore, the order of writing is not that of creation. Some runs have the same creation time. */
function rowOf(n: number) {
  const state = STATES[n % STATES.length];
  return {
    v: 1,
    runId: `run${n}`,
    name: n % 3 === 0 ? "build" : "deploy",
    task: `task ${n}`,
    startedBy: n % 2 === 0 ? "ann.cli" : "bob.cli",
    starterUid: n % 2 === 0 ? ANN.uid : "b".repeat(26),
    createdAt: (n * 37) % 101,
    programHash: `sha256:${"0".repeat(64)}`,
    fencingToken: 1,
    ...(n % 7 === 0 && { schedule: "nightly" }),
    ...(state !== "running" && { end: { state, at: 200 }, cleanedUp: n % 11 !== 0 }),
  };
}

async function hostWithRuns(space: string, count: number, fields = {}) {
  const store = openStore(nc, space);
  const streams = [store.workflow.stream, store.acl.stream, store.records.stream];
  for (const spec of spaceStreams(space, { replicas: 1 }))
    if (streams.includes(spec.name)) await createStream(nc, spec);
  const rows = Array.from({ length: count }, (_, n) => ({ ...rowOf(n), ...fields }));
  await Promise.all(rows.map((row) => store.workflow.tryCreate(`state.${row.runId}`, row)));
  const table = createRunTable(store);
  const hasOtherRuns = followRunActors(store, table);
  const host = { store, table, me: OPERATOR, now: Date.now, hasOtherRuns } as unknown as HostContext;
  await host.table.catchUp();
  return { host, rows, bucket: store.workflow };
}

async function allPages(host: HostContext, caller, args) {
  const ids: string[] = [];
  const totals = new Set<number>();
  let cursor: string | undefined;
  do {
    const page = await listRuns(host, caller, { ...args, limit: 17, cursor });
    ids.push(...page.runs.map(({ runId }) => runId));
    totals.add(page.total);
    ({ cursor } = page);
  } while (cursor !== undefined);
  return { ids, totals: [...totals] };
}

test("every filter lists its runs completely, newest first, with their total", async () => {
  const { host, rows, bucket } = await hostWithRuns("order", 320);
  await bucket.tryCreate("state.old", { pruned: "old" });
  await bucket.tryCreate("state.newer", { ...rowOf(0), runId: "newer", v: 99 });
  const sorted = rows.toSorted((a, b) => b.createdAt - a.createdAt || (a.runId < b.runId ? 1 : -1));
  const cases = [
    [OPERATOR, {}, () => true],
    [ANN, {}, (row) => row.startedBy === "ann.cli"],
    [OPERATOR, { name: "uil" }, (row) => row.name === "build"],
    [OPERATOR, { schedule: "nightly" }, (row) => row.schedule === "nightly"],
    [OPERATOR, { createdAfter: 50 }, (row) => row.createdAt > 50],
    [OPERATOR, { states: ["failed", "running"] }, (row) => (row.end?.state ?? "failed") === "failed"],
    [OPERATOR, { states: ["running"] }, (row) => row.end === undefined],
    [ANN, { search: "TASK 1" }, (row) => row.startedBy === "ann.cli" && row.task.startsWith("task 1")],
  ] as const;
  for (const [caller, args, isWanted] of cases) {
    const ids = sorted.filter(isWanted).map(({ runId }) => runId);
    expect(ids.length).toBeGreaterThan(17);
    expect(await allPages(host, caller, args)).toEqual({ ids, totals: [ids.length] });
  }
});

test("a page reads no more rows than it has", async () => {
  const { host } = await hostWithRuns("reads", 1000);
  const before = nc.stats().inMsgs;
  const { runs, total } = await listRuns(host, OPERATOR, { limit: 20 });
  expect([runs.length, total]).toEqual([20, 1000]);
  // Three replies are for the changes and the number of rows.
  expect(nc.stats().inMsgs - before).toBeLessThanOrEqual(20 + 3);
});

test("a run that another host ends or prunes is listed correctly, even if this one misses the prune", async () => {
  const { host, bucket } = await hostWithRuns("pruned", 6);
  const listed = () => allPages(host, OPERATOR, { states: ["completed", "failed"] });
  expect(await listed()).toEqual({ ids: ["run5", "run1", "run3", "run0"], totals: [4] });
  await bucket.update("state.run4", () => ({ ...rowOf(4), end: { state: "failed", at: 200 }, cleanedUp: true }));
  await bucket.prune("state.run5");
  await until(
    "the mark has expired",
    async () => !(await leaderNext(nc, bucket.stream, bucket.subject("state.run5"), 1)),
  );
  expect(await listed()).toEqual({ ids: ["run4", "run1", "run3", "run0"], totals: [4] });
  await bucket.prune("state.run1");
  expect(await listed()).toEqual({ ids: ["run4", "run3", "run0"], totals: [3] });
});

/** Returns the result, and the number of the broker's replies. */
async function withReplies<T>(read: () => Promise<T>): Promise<[T, number]> {
  const before = nc.stats().inMsgs;
  return [await read(), nc.stats().inMsgs - before];
}

test("the console's inbox reads the runs that have simply completed only if their program can land a change", async () => {
  const { host, bucket } = await hostWithRuns("inbox", 0);
  const completed = { ...rowOf(3), cleanedUp: true };
  const rows = Array.from({ length: 1000 }, (_, n) => ({ ...completed, runId: `run${n}`, createdAt: n }));
  rows[0] = { ...rows[0], end: { state: "failed", at: 2 } };
  rows[1] = { ...rows[1], failedCleanUps: ["it is still there"] };
  rows[2] = { ...rows[2], programHash: "another" };
  await Promise.all(rows.map((row) => bucket.tryCreate(`state.${row.runId}`, row)));
  await host.table.catchUp();
  const notableWith = (source: string) => {
    const shown = {
      ...completed,
      state: "completed",
      output: null,
      stopping: false,
      log: [],
      program: { source, input: null },
    };
    const call = async (_endpoint, command, args) => ({
      data: command === "run-list" ? await listRuns(host, OPERATOR, args) : shown,
    });
    return withReplies(() => notableRuns({ call }));
  };

  const [{ runs, cursor }, replies] = await notableWith("cotal.output(1);");
  expect(runs.map(({ runId }) => runId)).toEqual(expect.arrayContaining(["run0", "run1", "run2"]));
  expect(replies).toBeLessThan(120);
  expect((await notableWith("await land(change);"))[0].runs).toHaveLength(1000);
  await bucket.tryCreate("state.later", { ...rowOf(4), runId: "later" });
  expect((await listRuns(host, OPERATOR, { cursor })).runs).toMatchObject([{ runId: "later" }]);
});

test("an erasure reads an owner's runs and actors only once, and still notices a pruned run", async () => {
  const { host, rows, bucket } = await hostWithRuns("erase", 300, { startedBy: "local.cli" });
  await Promise.all(rows.map(({ runId }) => host.store.records.tryCreate(`lifecycle.local.${runActor(runId)}`, {})));
  const erase = () => withReplies(() => eraseRuns(host, OPERATOR, { step: "stop", caller: "local.cli", runs: [] }));
  const [first, firstReplies] = await erase();
  expect(first).toMatchObject({ hasPrunedRuns: false, oldRuns: 240 });
  expect(firstReplies).toBeGreaterThan(300);
  const [second, replies] = await erase();
  expect(second).toEqual(first);
  expect(replies).toBeLessThan(10);

  await bucket.prune("state.run2");
  expect((await erase())[0]).toMatchObject({ hasPrunedRuns: true, oldRuns: 239 });
});

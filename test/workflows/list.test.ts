/** Listing runs from rows in a real bucket, which this host did not write: the order, the totals and the reads. */
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { eraseRuns } from "../../services/workflow/commands/erase.ts";
import { relativesOf } from "../../services/workflow/commands/fork-check.ts";
import { listRuns } from "../../services/workflow/commands/list.ts";
import type { HostContext } from "../../services/workflow/context.ts";
import { leaderNext } from "../../shared/core/broker/storage/leader.ts";
import { runActor } from "../../shared/identity/rows/runs.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { until } from "../support/until.ts";
import { ANN, OPERATOR, hostWithRuns, rowOf, withReplies } from "./support/stored-runs.ts";

let broker: TestBroker;
let nc: NatsConnection;

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
});
afterAll(() => nc.close().then(() => broker.stop()));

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
  const { host, rows, bucket } = await hostWithRuns(nc, "order", 320);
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
  const { host } = await hostWithRuns(nc, "reads", 1000);
  const before = nc.stats().inMsgs;
  const { runs, total } = await listRuns(host, OPERATOR, { limit: 20 });
  expect([runs.length, total]).toEqual([20, 1000]);
  // Three replies are for the changes and the number of rows.
  expect(nc.stats().inMsgs - before).toBeLessThanOrEqual(20 + 3);
});

test("a run that another host ends or prunes is listed correctly, even if this one misses the prune", async () => {
  const { host, bucket } = await hostWithRuns(nc, "pruned", 6);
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

test("an erasure reads an owner's runs and actors only once, and still notices a pruned run", async () => {
  const { host, rows, bucket } = await hostWithRuns(nc, "erase", 300, { startedBy: "local.cli" });
  await Promise.all(rows.map(({ runId }) => host.store.records.tryCreate(`lifecycle.local.${runActor(runId)}`, {})));
  const erase = () => withReplies(nc, () => eraseRuns(host, OPERATOR, { step: "stop", caller: "local.cli", runs: [] }));
  const [first, firstReplies] = await erase();
  expect(first).toMatchObject({ hasPrunedRuns: false, oldRuns: 240 });
  expect(firstReplies).toBeGreaterThan(300);
  const [second, replies] = await erase();
  expect(second).toEqual(first);
  expect(replies).toBeLessThan(10);

  await bucket.prune("state.run2");
  expect((await erase())[0]).toMatchObject({ hasPrunedRuns: true, oldRuns: 239 });
});

test("a fork's check reads only the runs that forks link to it, finished or not, also if another host made them", async () => {
  const { host, bucket } = await hostWithRuns(nc, "forks", 1000);
  const [finished, running] = [rowOf(1), rowOf(4)];
  const origins = { child: "run1", grandchild: "child", sibling: "run1", stranger: "run2" };
  for (const [runId, run] of Object.entries(origins)) {
    const row = runId === "sibling" ? running : finished;
    await bucket.tryCreate(`state.${runId}`, { ...row, runId, forkedFrom: { run, step: "/call:ship#0" } });
  }

  const [relatives, replies] = await withReplies(nc, () => relativesOf(host.table, "child"));

  expect(relatives.map(({ runId }) => runId).toSorted()).toEqual(["grandchild", "run1", "sibling"]);
  expect(replies).toBeLessThan(20);
});

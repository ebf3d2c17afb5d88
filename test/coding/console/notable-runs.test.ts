/** Which runs the console's inbox reads. */
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { notableRuns } from "../../../console/server/runs/notable.ts";
import { listRuns } from "../../../services/workflow/commands/list.ts";
import { type TestBroker, startBroker } from "../../support/broker/nats-server.ts";
import { OPERATOR, hostWithRuns, rowOf, withReplies } from "../../workflows/support/stored-runs.ts";

let broker: TestBroker;
let nc: NatsConnection;

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
});
afterAll(() => nc.close().then(() => broker.stop()));

test("the console's inbox reads the runs that have simply completed only if their program can land a change", async () => {
  const { host, bucket } = await hostWithRuns(nc, "inbox", 0);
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
    return withReplies(nc, () => notableRuns({ call }));
  };

  const [{ runs, cursor }, replies] = await notableWith("cotal.output(1);");
  expect(runs.map(({ runId }) => runId)).toEqual(expect.arrayContaining(["run0", "run1", "run2"]));
  expect(replies).toBeLessThan(120);
  expect((await notableWith("await land(change);"))[0].runs).toHaveLength(1000);
  await bucket.tryCreate("state.later", { ...rowOf(4), runId: "later" });
  expect((await listRuns(host, OPERATOR, { cursor })).runs).toMatchObject([{ runId: "later" }]);
});

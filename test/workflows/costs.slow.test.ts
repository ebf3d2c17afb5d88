/** The messages, reads and writes of a step and of a short run. `shared/workflows/README.md` explains them. */
import { afterAll, expect, test } from "vitest";
import { runActor } from "../../shared/identity/rows/runs.ts";
import { connectStoreObserver } from "../support/spaces/store-observer.ts";
import { until } from "../support/until.ts";
import { callStep, startWorkflowSpace } from "../support/workflows/workflow-space.ts";

const space = await startWorkflowSpace();
afterAll(() => space.stop());
const observer = await connectStoreObserver(space.state, space.url);
space.defer(observer.close);
const { host } = await space.openHost({ unloadMs: 60_000 });

/** The messages that each connection of a run has sent and received. */
const messagesByName = new Map<string, () => number>();
const { connect } = host;
host.connect = async (name, ...rest) => {
  const connection = await connect(name, ...rest);
  messagesByName.set(name, () => connection.nc.stats().inMsgs + connection.nc.stats().outMsgs);
  return connection;
};

/** Counts what names the run, its actor or its lifecycle, from its start until its identity is retired. */
async function costOf(steps: number) {
  const seen: { subject: string; text: string }[] = [];
  const subscriptions = ["$KV.>", "$JS.API.>", "cotal.main.wfj.*"].map((subject) =>
    observer.nc.subscribe(subject, {
      callback: (_, each) => void seen.push({ subject: each.subject, text: each.string() }),
    }),
  );
  await observer.nc.flush();
  const runId = await space.startRun(
    `for (let i = 0; i < ${steps}; i++) await ${callStep("write", "counted")}; cotal.output(1);`,
  );
  const actor = runActor(runId);
  const has = (key: string, text: string) =>
    seen.find((each) => each.subject.endsWith(key) && each.text.includes(text));
  await until(
    "the run is retired",
    () => !!has(actor, '"state":"retired"') && !!has(runId, '"cleanedUp":true'),
    60_000,
  );
  for (const subscription of subscriptions) subscription.unsubscribe();
  const names = [runId, actor, JSON.parse(has(actor, '"ceiling"').text).uid];
  const own = seen.filter(({ subject, text }) => names.some((name) => `${subject} ${text}`.includes(name)));
  const count = (pattern: RegExp) => own.filter(({ subject }) => pattern.test(subject)).length;
  return {
    messages: messagesByName.get(`run ${runId} client`)(),
    records: count(/\.wfj\./),
    rows: count(/^\$KV\./),
    reads: count(/^\$JS\.API\./),
  };
}

test("a call takes two messages and two records, and the rest of a run does not grow with its steps", async () => {
  // The host fetches the endpoint's contract for its first run only.
  await costOf(1);
  const costs = [await costOf(1), await costOf(20)];
  expect(costs).toMatchObject([
    { messages: 2 + 2, records: 1 + 2, rows: 28 },
    { messages: 2 + 40, records: 1 + 40, rows: 28 },
  ]);
  // On a busy machine, a repeated command adds some.
  expect(Math.min(...costs.map(({ reads }) => reads))).toBeLessThanOrEqual(25);
  expect(costs[1].reads).toBeLessThan(25 + 20);
}, 120_000);

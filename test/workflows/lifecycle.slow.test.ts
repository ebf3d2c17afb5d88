/** Which posts a wait returns, child runs, continuing as a new run, and clean-ups, on a real space. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { pruneRuns } from "../../services/workflow/commands/prune.ts";
import { findLoss } from "../../services/workflow/effects/wait/lost-posts.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { compile } from "../../shared/application/language.ts";
import { dryRun } from "../../shared/workflows/language/index.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { workflowKey } from "../../shared/workflows/rows/runs.ts";
import { matching } from "../support/programs/cli.ts";
import { until } from "../support/until.ts";
import { type TestHost, crashAtEachAppend } from "../support/workflows/workflow-host.ts";
import { ENDPOINT, type WorkflowSpace, callStep, startWorkflowSpace } from "../support/workflows/workflow-space.ts";

let space: WorkflowSpace;
let host: TestHost["host"];
const crash = (): Promise<never> => Promise.reject(new Error("crashed"));
/** Runs whose name is `crashing` lose their driver after every append. */
const isCrashing = (runId: string): boolean => host.table.cached(runId)?.name === "crashing";

const seen = new Set<string>();
/** The runs that have not been pruned, oldest first. There are few enough for the host to cache the finished ones. */
const seenRuns = () => [...seen].flatMap((runId) => host.table.cached(runId) ?? []);

beforeAll(async () => {
  space = await startWorkflowSpace();
  ({ host } = await space.openHost({
    wrapJournal: (writer, runId) => (isCrashing(runId) ? crashAtEachAppend(writer, "after", crash) : writer),
  }));
  host.table.onChange("*", ({ runId, retry, wake }) => {
    seen.add(runId);
    if (!retry?.error.message.includes("crashed") || wake === undefined) return;
    host.table.update(runId, () => ({ wake: undefined, retry: undefined })).catch(() => undefined);
  });
});

afterAll(() => {
  vi.resetConfig();
  return space.stop();
});

const start = async (source: string, name = "steady"): Promise<string> =>
  (await space.runs.start({ source, name })).runId;
const outputOf = async (runId: string): Promise<unknown> => {
  const { state, error, output } = await space.runs.result(runId);
  return state === "completed" ? output : error;
};
const send = async (channel: string, ...texts: string[]): Promise<void> => {
  for (const text of texts) await space.session.send(channel, text);
};
const textsIn = async (channel: string): Promise<string[]> =>
  (await space.session.history(channel)).map(({ text }) => text);
const GATE = 'await checkpoint("gate", "Go?");';
/** Posts while the run is at its `GATE`, and then lets it go on. */
async function sendAtGate(runId: string, channel: string, ...texts: string[]): Promise<void> {
  await space.untilPending(runId, "gate");
  await send(channel, ...texts);
  await space.runs.answer(runId);
}
const childrenOf = (runId: string) => seenRuns().filter(({ parent }) => parent?.run === runId);
const firstChild = async (runId: string): Promise<string> => {
  await until("the child exists", () => childrenOf(runId).length > 0);
  return childrenOf(runId)[0]!.runId;
};

describe("a wait", () => {
  test("gets the answer to each of 20 questions, and never the question", async () => {
    const runId = await start(`cotal.output(await map(range(20), async (n) => {
      await cotal.post("bot", "question " + n, { name: "question" });
      return (await wait(message("bot"))).text;
    }));`);
    const answers = Array.from({ length: 20 }, (_, n) => `answer ${n}`);
    for (const [n, answer] of answers.entries()) {
      await until("the question is posted", async () => (await textsIn("bot")).includes(`question ${n}`));
      await send("bot", answer);
    }
    expect(await outputOf(runId)).toEqual(answers);
  });

  const next = 'wait(message("CHANNEL"))';
  test.each([
    ["in-sequence", `await map([1, 2, 3], () => ${next})`, ["a", "b", "c"]],
    [
      "in-races",
      `await map([1, 2, 3], async () => (await race({ post: () => ${next}, late: () => sleep("1h") })).value)`,
      ["a", "b", "c"],
    ],
    ["in-parallel", `[...(await fanOut([1, 2], () => ${next}, { name: "all" })), await ${next}]`, ["a", "a", "b"]],
    ["in-turn", `await fanOut([1, 2, 3], () => ${next}, { name: "all", concurrency: 1 })`, ["a", "b", "c"]],
  ])("sees posts since the previous step began, and none twice: %s", async (channel, waits, expected) => {
    const source = `await checkpoint("early", "Go?"); await sleep("5ms"); ${GATE} cotal.output((${waits}).map(({ text }) => text));`;
    const runId = await start(source.replaceAll("CHANNEL", channel), "crashing");
    await space.untilPending(runId, "early");
    await send(channel, "too early");
    await space.runs.answer(runId);
    await sendAtGate(runId, channel, "a", "b", "c");
    expect(await outputOf(runId)).toEqual(expected);
  });

  test("sees a concurrent branch's post", async () => {
    const runId = await start(`cotal.output((await parallel({
      hear: () => wait(message("signal")),
      tell: () => cotal.post("signal", "now", { name: "tell" }),
    })).hear.text);`);
    expect(await outputOf(runId)).toBe("now");
  });

  test("of a run from before revision 1 sees only later posts", async () => {
    const runId = await start(`${GATE} cotal.output((await wait(message("old"), { name: "hear" })).text);`);
    await space.untilState(runId, "waiting");
    await host.table.update(runId, () => ({ revision: undefined, postsAfter: undefined }));
    await sendAtGate(runId, "old", "before");
    await space.untilPending(runId, "hear");
    await send("old", "after");
    expect(await outputOf(runId)).toBe("after");
  });

  const JOBS = ["job 1", "job 2", "job 3"];
  const WORK = 'await sleep("2ms"); await sleep("2ms");';
  const take = (event: string): string =>
    `seen.push((await wait(${event}, { name: "job-" + n, timeout: "1ms" }))?.text ?? null);`;
  const NEXT = take('message("CHANNEL")');
  const loop = (...body: string[]): string => `for (const n of [1, 2, 3, 4]) {\n${body.join("\n")}\n}`;
  const say = (name: string): string => `await cotal.post("CHANNEL", "${name}", { name: "${name}" });`;

  test.each([
    ["works", `${GATE}\n${loop(NEXT, WORK)}`],
    ["reports", `${GATE}\n${loop(NEXT, WORK, say("done"))}`],
    ["greets", `${say("ready")}\n${GATE} ${WORK}\n${loop(NEXT, WORK, say("done"))}`],
    ["computes", `${GATE}\n${loop(take('message("CHANNEL", { matches: "job " + n })'), WORK)}`],
    [
      "asks",
      `${GATE}\n${loop(NEXT, say("which"), 'assert((await wait(message("CHANNEL"), { timeout: "1ms" })) === null);')}`,
    ],
    [
      "races",
      `${GATE}\n${loop(
        `seen.push((await race({ job: () => wait(message("CHANNEL"), { timeout: "1ms" }),
          stop: () => wait(message("CHANNEL", { matches: "stop" })) })).value?.text ?? null);`,
        WORK,
      )}`,
    ],
    [
      "continues",
      `const n = seen.length; if (n === 0) { ${GATE} }\n${NEXT} ${WORK}\n${say("done")}\nif (n < 3) cotal.continueAsNew(seen);`,
    ],
  ])("in a loop that %s gets every post once and in order, across crashes", async (title, program) => {
    const channel = `loop-${title}`;
    const source = `const seen = [...(cotal.input ?? [])];\n${program}\ncotal.output(seen);`;
    const runId = await start(source.replaceAll("CHANNEL", channel), "crashing");
    await sendAtGate(runId, channel, ...JOBS);
    expect(await outputOf(runId)).toEqual([...JOBS, null]);
  });

  test("does not take a second answer to one question for the answer to the next", async () => {
    const source = `const seen = [];\n${loop(say("question"), `if (n === 1) { ${GATE} }`, NEXT, WORK)}\ncotal.output(seen);`;
    const runId = await start(source.replaceAll("CHANNEL", "answers"));
    await sendAtGate(runId, "answers", "go", "go too");
    expect(await outputOf(runId)).toEqual(["go", null, null, null]);
  });

  test.each([
    ["asked-for", 'since: "previous-step", ', 3],
    ["revision-2", "", 2],
  ])("skips the posts from before the previous step: %s", async (channel, option, revision) => {
    const next = NEXT.replace("timeout", `${option}timeout`).replace("CHANNEL", channel);
    const runId = await start(`const seen = []; ${GATE}\n${loop(next, WORK)}\ncotal.output(seen);`);
    await space.untilState(runId, "waiting");
    await host.table.update(runId, () => ({ revision }));
    await sendAtGate(runId, channel, ...JOBS);
    expect(await outputOf(runId)).toEqual(["job 1", null, null, null]);
  });

  const queued = (channel: string): string => `wait(message("${channel}"), { name: "next", since: "start" })`;
  const TEN = Array.from({ length: 10 }, (_, n) => `job ${n}`);

  test("with since gets every post once and in order, across crashes and in a fork", async () => {
    await send("jobs", "before the run");
    const runId = await start(
      `${GATE} cotal.output(await map(range(10), async () => {
        const { text } = await ${queued("jobs")};
        await cotal.post("jobs", "done", { name: "work" });
        return text;
      }));`,
      "crashing",
    );
    await sendAtGate(runId, "jobs", ...TEN.slice(0, 5));
    await until("the run has replied", async () => (await textsIn("jobs")).includes("done"));
    await send("jobs", ...TEN.slice(5));
    expect(await outputOf(runId)).toEqual(TEN);
    expect(await outputOf((await space.runs.fork(runId, { step: "/wait:next#8" })).runId)).toEqual(TEN);
  });

  test("with since gets a post again that only the loser of a race had matched", async () => {
    const runId = await start(`${GATE} cotal.output(await map(range(4), async () =>
      (await race({ left: () => ${queued("left")}, right: () => ${queued("right")} })).value.text));`);
    await send("right", "r1", "r2");
    await sendAtGate(runId, "left", "l1", "l2");
    const texts = (await outputOf(runId)) as string[];
    expect(["l", "r"].flatMap((side) => texts.filter((text) => text.startsWith(side)))).toEqual([
      "l1",
      "l2",
      "r1",
      "r2",
    ]);
  });

  test("with since gives each post to one of several branches", async () => {
    const runId = await start(
      `${GATE} cotal.output(await fanOut(range(5), () => map([1, 2], async () => (await ${queued("pool")}).text), { name: "workers" }));`,
    );
    await sendAtGate(runId, "pool", ...TEN);
    expect(((await outputOf(runId)) as string[][]).flat().toSorted()).toEqual(TEN);
  });

  test("with since loses no post when the run continues", async () => {
    const runId = await start(`const seen = [...(cotal.input ?? [])];
      if (seen.length === 0) { ${GATE} }
      for (const n of range(4)) { if (seen.length < 10) { seen.push((await ${queued("chain")}).text); } }
      await cotal.post("chain", "done", { name: "work" });
      if (seen.length < 11 && cotal.input?.length !== 10) { cotal.continueAsNew(seen); }
      cotal.output([...seen, await wait(message("chain"), { since: "start", timeout: "1ms" })]);`);
    await sendAtGate(runId, "chain", ...TEN);
    expect(await outputOf(runId)).toEqual([...TEN, null]);
  });
});

describe("a wait with since, when a channel keeps three posts per sender,", () => {
  const keep = (count: string) => space.json("limits", "set", "chat", "--count", count);
  beforeAll(() => keep("3"));
  afterAll(() => keep("1000"));
  const next = (event: string, options = ""): string =>
    `(await wait(${event}, { name: "next", since: "start", ${options} }).then((post) => post?.text ?? null, (error) => error.code))`;
  const FIVE = ["job 1", "job 2", "job 3", "job 4", "job 5"];

  test.each([
    ["behind", "{}", FIVE, ["L4106", "job 3", "job 4", "job 5"]],
    ["matching", '{ matches: "job" }', FIVE, ["L4106", "job 3", "job 4", "job 5"]],
    ["in-time", "{}", FIVE.slice(0, 3), ["job 1", "job 2", "job 3", null]],
    ["other-sender", '{ from: "nobody" }', FIVE, [null, null, null, null]],
  ])("reports a loss once, and only if there is one: %s", async (channel, filter, posts, expected) => {
    const wait = next(`message("${channel}", ${filter})`, 'timeout: "1ms"');
    const runId = await start(`${GATE} cotal.output(await map(range(4), async () => ${wait}));`, "crashing");
    await sendAtGate(runId, channel, ...posts);
    expect(await outputOf(runId)).toEqual(expected);
  });

  test("reports a loss also without since, once a loop has begun", async () => {
    const wait = next('message("plain")', 'timeout: "1ms"').replace('since: "start",', "");
    const runId = await start(`cotal.output(await map(range(6), async (n) => {
      if (n === 1) { ${GATE} await sleep("2ms"); }
      return ${wait};
    }));`);
    await sendAtGate(runId, "plain", ...FIVE);
    expect(await outputOf(runId)).toEqual([null, "L4106", "job 3", "job 4", "job 5", null]);
  });

  test("reports posts that were removed while it was pending", async () => {
    const runId = await start(`cotal.output(${next('message("outage")')});`);
    await space.untilState(runId, "waiting");
    await host.table.update(runId, () => ({ wake: { at: Date.now() + 3_600_000 } }));
    await send("outage", ...FIVE);
    await host.table.update(runId, () => ({ wake: undefined }));
    expect(await outputOf(runId)).toBe("L4106");
  });

  test("does not report the run's own posts, or others that it has already passed over", async () => {
    const event = 'message("noisy", { matches: "stop" })';
    const runId = await start(`if (cotal.input === null) {
        await race({ hear: async () => ${next(event)}, gate: async () => { ${GATE} await sleep("5ms"); } });
        cotal.continueAsNew(1);
      }
      for (const n of range(5)) { await cotal.post("noisy", "stop", { name: "own" }); }
      cotal.output(${next(event, 'timeout: "1ms"')});`);
    await space.untilPending(runId, "next");
    await sendAtGate(runId, "noisy", ...FIVE);
    expect(await outputOf(runId)).toBe(null);
  });
});

test("posts count as lost by age only if the run last looked before the age limit, and later posts are gone", async ({
  onTestFinished,
}) => {
  await send("aging", "post");
  await space.json("limits", "set", "chat", "--age", "1d");
  onTestFinished(async () => {
    await space.json("limits", "set", "chat", "--age", "none");
  });
  const stream = spaceNames(host.store.space).chat;
  const { firstSeq } = await streamState(host.store.nc, stream);
  const lossAfter = (after: number, seenAt: number) =>
    findLoss(host.store, { stream, filter: "none", after }, async () => true, seenAt);
  expect(await lossAfter(firstSeq - 2, 0)).toMatchObject({ through: firstSeq - 1, reason: matching(/86400 seconds/) });
  expect(await lossAfter(firstSeq - 1, 0)).toBeUndefined();
  expect(await lossAfter(firstSeq - 2, Date.now())).toBeUndefined();
});

test("the release example rolls back after an objection that was posted before its wait", async () => {
  // The test's endpoint stands in for CI and the deployment, and answers with the text that it gets.
  const example = readFileSync(join(import.meta.dirname, "../../examples/workflows/release.js"), "utf8");
  const source = `const call = async (endpoint, command, args, options) => {
      await cotal.call("${ENDPOINT}", "echo", { text: command + " " + args.percent }, options);
      return { state: "passed" };
    };
    ${example.replaceAll("cotal.call(", "call(")}`;
  const { runId } = await space.runs.start({ source, input: { version: "1.4.0" } });
  await space.untilPending(runId, "deploy");
  await send("releases", "please rollback");
  await space.runs.answer(runId);
  expect(await outputOf(runId)).toEqual({ version: "1.4.0", outcome: "rolled back (person objected)" });
  const traffic = space.calls.map(({ text }) => text).filter((text) => text.startsWith("set-traffic"));
  expect(traffic).toEqual(["set-traffic 5", "set-traffic 0"]);
});

test.each([
  'cotal.defer(() => assert(false, "stuck"), { name: "unlock" }); await sleep("1ms");',
  'cotal.defer(() => assert(false, "stuck"), { name: "unlock" }); assert(false, "broken");',
  'await parallel({ a: () => cotal.defer(() => assert(false, "stuck"), { name: "unlock" }) }).catch(() => cotal.output(1));',
  'await cotal.child(1, { name: "sub", source: "log(1);\\n(" }).catch((error) => cotal.output({ ...error, detail: null }));',
  `await cotal.child(1, { name: "sub", source: "assert(false);" }).catch(({ code, kind, message, detail }) =>
    cotal.output([code, kind, message.replace(detail.run, "ID"), detail.code]));`,
  'cotal.output(cotal.input ? run().id : unique([run().id, ...(await fanOut([1, 2], (n) => cotal.child(n, { name: "sub" }), { name: "all" }))]).length);',
])("a simulation has the result and the timeline of a real run: %s", async (source) => {
  const runId = await start(source);
  await space.untilState(runId, (await space.runs.result(runId)).state);
  const { state, output, error } = await space.runs.get(runId);
  const { result, steps } = await dryRun(compile(source));
  expect([result.state, result.output ?? null, result.error?.code, result.error?.message]).toEqual([
    state,
    output,
    error?.code,
    error?.message,
  ]);
  const keys = (await space.runs.steps(runId)).steps.map(({ key }) => key).toSorted();
  expect(steps.map(({ key }) => key).toSorted()).toEqual(keys);
  expect(keys.filter((key) => key.includes("timeout"))).toEqual([]);
});

test("a migration that drops a child and a clean-up cancels the one, and reports that the other did not run", async () => {
  const runId = await start(`cotal.defer(() => ${callStep("echo", "dropped")}, { name: "unlock" });
    await cotal.child(1, { name: "sub", source: ${JSON.stringify(GATE)} });`);
  const child = await firstChild(runId);
  await space.untilState(runId, "waiting");
  const { orphans } = await space.runs.migrate(runId, { source: 'cotal.output("new");' });
  expect(orphans).toEqual(["/defer:unlock#0", "/child:sub#0"]);
  await space.untilState(child, "cancelled");
  await space.untilState(runId, "completed");
  expect(await space.runs.get(runId)).toMatchObject({
    output: "new",
    error: {
      code: "L4104",
      message: "the clean-up unlock did not run",
      next: "check what each failed clean-up should have done, and do that by hand",
    },
  });
  expect(space.callsWith("dropped")).toEqual([]);
});

describe("a child run", () => {
  const parentOf = (body: string): string =>
    `if (cotal.input) { ${body} } else { try { cotal.output(await cotal.child(1, { name: "sub" })); } catch (error) { cotal.output(error); } }`;

  test("is started once whatever crashes, is linked, and may continue", async () => {
    const runId = await start(
      parentOf('await sleep("1ms"); if (cotal.input < 2) { cotal.continueAsNew(2); } cotal.output("result");'),
      "crashing",
    );
    expect(await outputOf(runId)).toBe("result");
    const [first, second, ...others] = childrenOf(runId);
    expect([second?.continuedFrom, others]).toEqual([first?.runId, []]);
    expect((await space.runs.steps(runId)).steps).toMatchObject([{ kind: "child", child: first?.runId }]);
    expect(await space.runs.get(first!.runId)).toMatchObject({ parent: { run: runId, step: "/child:sub#0" } });
  });

  test("that fails, is cancelled or does not compile is an error that the parent can catch", async () => {
    expect(await outputOf(await start(parentOf('assert(false, "broken");')))).toMatchObject({
      code: "L4103",
      kind: "failed",
      message: matching(/broken/),
      detail: { code: "L4012" },
    });
    const runId = await start(parentOf(GATE));
    await space.runs.cancel(await firstChild(runId));
    expect(await outputOf(runId)).toMatchObject({ code: "L4103", kind: "cancelled" });
    const invalid =
      'try { await cotal.child(1, { name: "sub", source: "(" }); } catch (error) { cotal.output(error.kind); }';
    expect(await outputOf(await start(invalid))).toBe("bad-request");
  });

  test("is cancelled with its parent, and runs its clean-ups", async () => {
    const runId = await start(
      parentOf(`await cotal.defer(() => ${callStep("write", "child unlock")}, { name: "unlock" }); ${GATE}`),
    );
    const child = await firstChild(runId);
    await space.untilPending(child, "gate");
    await space.runs.cancel(runId);
    await space.untilState(child, "cancelled");
    expect(space.callsWith("child unlock")).toHaveLength(1);
  });

  test("cancels itself if its parent stopped it before it existed", async () => {
    const runId = await start(parentOf(GATE));
    const child = await firstChild(runId);
    await space.untilState(child, "waiting");
    await host.store.workflow.tryCreate(workflowKey.child(runId, child), {});
    await space.runs.resume(child);
    expect(await space.runs.result(child)).toMatchObject({ state: "cancelled", cancelledBy: `run ${runId}` });
    await space.runs.cancel(runId);
  });

  test("has its parent's ceiling although the starter has gained rights, and is revoked with it", async () => {
    const runs = runsOf(await space.actor("narrow", ["run"], ["--subscribe", ">", "--publish", "allowed"]));
    const source = `if (!cotal.input) { await wait(message("grown")); await cotal.child(1, { name: "sub" }); }
      await cotal.post("allowed", "yes", { name: "allowed" });
      try { await cotal.post("other", "no", { name: "other" }); } catch (error) { log(error.kind); }
      await sleep("1h", { name: "nap" });`;
    const { runId } = await runs.start({ source });
    await space.json("actor", "grant", "narrow", "--subscribe", ">", "--publish", ">", "--capability", "run");
    await send("grown", "go");
    const child = await firstChild(runId);
    await space.untilPending(child, "nap");
    expect([await textsIn("allowed"), await textsIn("other")]).toEqual([["yes"], []]);
    await space.json("actor", "grant", "narrow", "--subscribe", ">");
    for (const id of [runId, child]) await space.untilState(id, "failed");
    expect((await space.runs.get(child)).error?.message).toMatch(/revoked/);
  });

  test("is refused beyond the limits on depth and number", async () => {
    const deep =
      'try { cotal.output(await cotal.child(cotal.input + 1, { name: "sub" })); } catch (error) { cotal.output([cotal.input, error.code]); }';
    expect(await outputOf(await start(deep))).toEqual([8, "L4105"]);
    const runId = await start(
      `if (!cotal.input) { ${GATE} for (const n of [1, 2]) { await cotal.child(n, { name: "sub" }); } }`,
    );
    await host.store.workflow.tryCreate(workflowKey.descendants(runId), { runs: Array.from({ length: 999 }, String) });
    await sendAtGate(runId, "none");
    expect([await outputOf(runId), childrenOf(runId).length]).toMatchObject([{ code: "L4105" }, 1]);
  });
});

describe("a run that continues", () => {
  const LOOP = `if ((cotal.input ?? 0) < 2) { cotal.continueAsNew(cotal.input + 1); } ${GATE} cotal.output("end");`;
  const chainOf = (runId: string) => seenRuns().filter((row) => row.runId.startsWith(runId));
  const untilLast = async (runId: string): Promise<string> => {
    await until("the third run exists", () => chainOf(runId).length === 3);
    const last = chainOf(runId)[2]!.runId;
    await space.untilPending(last, "gate");
    return last;
  };

  test("is not reported as completed until its last run is, even after a prune", async () => {
    const args = { source: LOOP, key: "loop" };
    const { runId } = await space.runs.start(args);
    const last = await untilLast(runId);
    await until("the earlier runs are cleaned up", () => chainOf(runId).filter((row) => row.cleanedUp).length === 2);
    await pruneRuns(host, 0);
    expect(chainOf(runId).map((row) => row.runId)).toEqual([runId, last]);
    await space.untilState(runId, "waiting");
    expect(await space.runs.start(args)).toMatchObject({ runId, state: "waiting", continuedAs: last, created: false });
    await expect(space.runs.answer(runId)).rejects.toMatchObject({ message: matching(/has continued/) });
    await space.runs.answer(last);
    expect(await outputOf(runId)).toBe("end");
    const events = await Array.fromAsync(space.runs.follow(runId));
    expect(events).toMatchObject([{ continuedAs: last }, { kind: "step" }, { run: { runId: last, output: "end" } }]);
  });

  test("is followed to its end by run start, and linked by run show", async () => {
    const file = join(space.folder, "twice.js");
    writeFileSync(file, 'if (!cotal.input) { cotal.continueAsNew(1); } cotal.output("second");');
    const { out } = await space.run("run", "start", file);
    const [, first = "", second = ""] = /Started run (\w+)\.[^]*Continued as run (\S+)\./.exec(out) ?? [];
    expect(out).toContain(`It continues run ${first}.\nOutput: "second"`);
    expect((await space.run("run", "show", first)).out).toContain(`continued as run ${second}.`);
  });

  test("is cancelled by its first id", async () => {
    const runId = await start(LOOP);
    const last = await untilLast(runId);
    expect(await space.runs.cancel(runId)).toMatchObject({ runId: last, state: "cancelled" });
    expect((await space.runs.result(runId)).state).toBe("cancelled");
  });

  test.each(["crashes", "is cancelled"])("has at most one successor if it %s just after creating it", async (what) => {
    const { create } = host.table;
    const spy = vi.spyOn(host.table, "create").mockImplementation(async (row) => {
      await create(row);
      if (row.continuedFrom === undefined) return;
      spy.mockRestore();
      if (what === "crashes") await crash();
      await host.table.update(row.continuedFrom, () => ({ end: { state: "cancelled", at: host.now() } }));
    });
    const runId = await start(`if (!cotal.input) { cotal.continueAsNew(1); } await ${callStep("write", what)};`);
    await until("both runs have ended", () => chainOf(runId).filter((row) => row.cleanedUp).length === 2);
    expect([chainOf(runId).length, space.callsWith(what).length]).toEqual([2, what === "crashes" ? 1 : 0]);
  });

  test("keeps its schedule from starting another run", async () => {
    await space.runs.setSchedule({ schedule: "loop", cron: "* * * * * *", source: LOOP });
    const started = async () => (await space.runs.list({ schedule: "loop" })).runs;
    await until("the first run exists", async () => (await started()).length > 0);
    const runId = (await started()).at(-1)!.runId;
    await untilLast(runId);
    const now = host.now();
    await until("another tick has passed", async () => (await space.runs.schedules())[0]!.nextAt! > now + 1000);
    await space.runs.deleteSchedule("loop");
    expect(await started()).toHaveLength(3);
    await space.runs.cancel(runId);
  });
});

describe("a clean-up", () => {
  const locked = (cleanUp: string): string => `await cotal.defer(async (ending) => { ${cleanUp} }, { name: "unlock" });
    await sleep("1h", { name: "nap" });`;
  async function cancelled(source: string, name?: string) {
    const runId = await start(source, name);
    await space.untilPending(runId, "nap");
    await space.runs.cancel(runId);
    await space.untilState(runId, "cancelled");
    return space.runs.get(runId);
  }

  test.each(["steady", "crashing"])("runs once after a cancellation on a %s host", async (name) => {
    const run = await cancelled(
      locked(`await sleep("50ms"); await cotal.post("${name}", ending, { name: "free" });`),
      name,
    );
    expect([run.error, await textsIn(name)]).toEqual([undefined, ["cancelled"]]);
  });

  test("is not interrupted by a cancellation, whose caller does not wait for it", async () => {
    const release = space.hold("slow unlock");
    const runId = await start(`await cotal.defer(() => ${callStep("write", "slow unlock")}, { name: "unlock" });`);
    await until("the clean-up has started", () => space.callsWith("slow unlock").length > 0);
    await space.runs.cancel(runId);
    expect(await space.runs.result(runId)).toMatchObject({ state: "cancelled", stopping: true });
    release();
    await space.untilState(runId, "cancelled");
    expect([(await space.runs.get(runId)).error, space.callsWith("slow unlock").length]).toEqual([undefined, 1]);
  });

  test("that fails or cannot run is in the run's error, however the run ended", async () => {
    const failing = locked('assert(false, "stuck");');
    const error = { code: "L4104", message: "the clean-up unlock failed: stuck" };
    expect(await cancelled(failing)).toMatchObject({ error });
    const lost = await space.finish(`await race({ a: async () => { ${failing} }, b: () => sleep("1ms") });`);
    expect(lost).toMatchObject({ state: "completed", error });
    const halted = await space.finish('await cotal.defer(() => 1, { name: "unlock" }); while (true) {}');
    expect(halted.error).toMatchObject({ code: "L4013", message: matching(/the clean-up unlock did not run/) });
  });
});

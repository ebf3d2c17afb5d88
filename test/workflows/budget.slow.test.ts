/** Budgets, on a real space whose agents report tokens and cost. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { type BudgetOption, type Runs, runsOf } from "../../shared/workflows/client/index.ts";
import { type ManagedSpace, sigkill, startManagedSpace, untilAgent } from "../support/spaces/managed-space.ts";
import { until } from "../support/until.ts";

const WAIT_MS = 90_000;
let space: ManagedSpace;
let runs: Runs;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  runs = runsOf(space.session);
  const agent = [process.execPath, join(import.meta.dirname, "support/priced-agent.mjs")];
  const priced = `command: ${JSON.stringify([...agent, "--priced"])}`;
  space.writePersona("priced", priced);
  // The program has only one conversation, which a run would otherwise keep for its own turns.
  space.writePersona("peer", priced, "conversations: shared");
  space.writePersona("unpriced", `command: ${JSON.stringify(agent)}`);
});

afterAll(() => space.stop());

const start = async (budget: BudgetOption["budget"], source: string) => (await runs.start({ source, budget })).runId;
const approvals = () => approvalsOf(space.session);
const approvalsFor = async (runId: string) =>
  (await approvals().list()).filter(({ approval }) => approval.source === `run ${runId}`);
const agentOf = async (runId: string) => (await space.agents.list({ run: runId, ended: true })).agents[0];
const stepsOf = async (runId: string) => (await runs.steps(runId)).steps.map(({ name, state }) => `${name} ${state}`);
const spentBy = async (runId: string) => (await runs.get(runId)).budget?.limits.map(({ spent }) => spent);

/** Waits until the run has exactly one question, which contains the text. */
async function question(runId: string, text: string) {
  let found: Awaited<ReturnType<typeof approvalsFor>> = [];
  const isAsked = async () => {
    found = await approvalsFor(runId);
    return (found.length === 1 && found[0].approval.prompt.includes(text)) || JSON.stringify(found);
  };
  await until(`run ${runId} asks about ${text}`, isAsked, WAIT_MS);
  return found[0];
}

test("a run asks once at its limit, also across a crash; approving adds the budget again, and denying cancels", async () => {
  const file = join(space.root, "loop.js");
  writeFileSync(file, `const a = await spawn("priced"); while (true) await turn(a, { name: "work", prompt: "abc" });`);
  const started = await space.json("run", "start", file, "--budget", "0.4usd", "--budget", "1k tokens", "--detach");
  const runId = String(started.at(-1)?.["runId"]);
  const first = await question(
    runId,
    "0.50 USD of 0.40 USD.\nGo on? Approve to allow another 0.40 USD. Deny to cancel",
  );
  expect((await space.run("run", "show", runId)).out).toMatch(
    new RegExp(`Budget: used 60 tokens of 1,000 tokens, 0.50 USD of 0.40 USD[^]*cotal approve ${first.id}`),
  );
  expect(await space.metrics("workflow")).toMatch(/budget_questions_total\{.*reason="cost".*\} 1/);

  sigkill(space.pid("workflow"));
  await until("the host is back", () => runs.get(runId).then(() => true, String), WAIT_MS);
  expect([await spentBy(runId), await approvalsFor(runId)]).toEqual([[60, 0.5], [first]]);
  await expect(runs.answer(runId, { value: "no" })).rejects.toMatchObject({ code: "bad-request" });
  await runs.answer(runId);
  const second = await question(runId, "1.00 USD of 0.90 USD");

  await approvals().deny(second, { note: "enough" });
  expect(await runs.result(runId)).toMatchObject({
    state: "cancelled",
    cancelledBy: space.session.me.id,
    error: { message: "its budget was not extended: enough" },
  });
  expect(await untilAgent(space.agents, (await agentOf(runId)).name, { state: "stopped" })).toMatchObject({ turns: 4 });
});

describe.concurrent("a budget", () => {
  test("is shared by branches, child runs and continuations, which wait for one question", async () => {
    const runId = await start(
      { tokens: 100 },
      `const work = async () => turn(await spawn("priced"), { name: "work", prompt: "abcd" });
       if (cotal.input === "child") await work();
       else if (cotal.input === null) {
         await work();
         cotal.continueAsNew("next");
       } else {
         await parallel({ a: () => cotal.child("child", { name: "one" }), b: work }, { name: "both" });
         await parallel({ a: () => sleep(1), b: () => sleep(1) }, { name: "after" });
       }`,
    );
    await until("the run has continued", async () => (await runs.get(runId)).continuedAs !== undefined, WAIT_MS);
    const next = String((await runs.get(runId)).continuedAs);
    await approvals().approve(await question(next, "120 tokens of 100 tokens"));
    expect(await runs.result(runId)).toMatchObject({
      state: "completed",
      budget: { limits: [{ measure: "tokens", spent: 120, limit: 220 }] },
    });
  });

  test("counts answers to messages, and suspends an endless turn, which goes on after the approval", async () => {
    const runId = await start(
      "100 tokens",
      `const [busy, other] = [await spawn("priced"), await spawn("unpriced")];
       cotal.output((await turn(busy, { name: "work", prompt: "endless" })).status);`,
    );
    await until("the turn has started", async () => (await stepsOf(runId)).includes("work pending"), WAIT_MS);
    const { agents } = await space.agents.list({ run: runId });
    const [busy, other] = ["priced", "unpriced"].map((name) => agents.find(({ persona }) => persona === name));
    await untilAgent(space.agents, String(busy?.name), { state: "working" });
    await space.session.dm(`${other?.owner}.${other?.name}`, "ten letters");
    const asked = await question(runId, "110 tokens of 100 tokens");
    await untilAgent(space.agents, String(busy?.name), { state: "paused", turns: 1 });
    expect(await stepsOf(runId)).toContain("work pending");
    await approvals().approve(asked);
    expect(await runs.result(runId)).toMatchObject({
      output: "done",
      budget: { limits: [{ spent: 180 }], uncounted: [] },
    });
  });

  test("in money asks once about a persona that reports no cost, and is withdrawn if the run is cancelled", async () => {
    const runId = await start(
      "0.5 USD",
      `for (const n of [1, 2]) await turn(await spawn("unpriced"), { name: "work", prompt: "a" });
       const a = await spawn("priced");
       while (true) await turn(a, { name: "more", prompt: "a" });`,
    );
    await approvals().approve(await question(runId, "The persona unpriced does not report its cost in USD"));
    await question(runId, "0.50 USD of 0.50 USD.\nGo on?");
    expect((await space.run("run", "show", runId)).out).toContain("The persona unpriced does not report its cost");
    await runs.cancel(runId);
    await until("the question is gone", async () => (await approvalsFor(runId)).length === 0, WAIT_MS);
  });

  test("counts a managed agent's requests, and its own agent's only once", async () => {
    await space.agents.spawn({ persona: "priced", name: "outsider" });
    const runId = await start(
      "1k tokens, 5 USD",
      `const own = await spawn("priced");
       await cotal.request({ agent: "outsider" }, "abc", { name: "other" });
       await cotal.request({ agent: own.agent }, "abcd", { name: "own" });
       await turn(own, { name: "work", prompt: "a" });`,
    );
    expect(await runs.result(runId)).toMatchObject({
      state: "completed",
      budget: { limits: [{ spent: 80 }, { spent: 0.75 }], uncounted: [] },
    });
  });

  test("counts the peers that its agents ask, and its own agents among them only once", async () => {
    const desk = JSON.stringify([process.execPath, join(import.meta.dirname, "../support/agents/desk-agent.mjs")]);
    space.writePersona("desk", `command: ${desk}`);
    const source = (first: string, rounds: number): string => `${first} const desk = await spawn("desk");
      for (const n of range(${rounds})) cotal.output((await turn(desk, { name: "work", prompt: "abc" })).note);`;
    const own = await start("5 USD, 1h", source('await spawn("peer", { role: "peer" });', 2));
    expect(await runs.result(own)).toMatchObject({ output: "The peer says: check abc" });
    const haveEnded = async () => (await space.agents.list({ run: own })).agents.length === 0;
    await until("its agents have ended", haveEnded, WAIT_MS);
    await until("they are counted", async () => (await spentBy(own))[0] >= 0.5, WAIT_MS);
    expect((await spentBy(own))[0]).toBe(0.5);

    await space.agents.spawn({ persona: "peer", name: "helper", role: "peer" });
    const runId = await start("1 USD, 1h", source("", 20));
    await question(runId, "1.00 USD of 1.00 USD");
    await runs.cancel(runId);
  });

  test("in time ends a long wait with a question, and does not count waiting for a person", async () => {
    const [sleeping, asking] = await Promise.all([
      start("1s", `await sleep("1h");`),
      start("1h", `await checkpoint("accept", "Accept?");`),
    ]);
    const accept = await question(asking, "Accept?");
    const before = await spentBy(asking);
    await question(sleeping, "of 1s.\nGo on? Approve to allow another 1s.");
    expect(await spentBy(asking)).toEqual(before);
    await Promise.all([approvals().approve(accept), runs.answer(sleeping, { value: { approved: false } })]);
    expect([(await runs.result(asking)).state, (await runs.result(sleeping)).state]).toEqual([
      "completed",
      "cancelled",
    ]);
  });

  test("is part of a start's key, and goes to forks and scheduled runs", async () => {
    const args = { source: `await sleep(1, { name: "rest" });`, key: "budgeted", budget: "2h", language: "1" } as const;
    const { runId } = await runs.start(args);
    await expect(runs.start({ ...args, budget: "3h" })).rejects.toMatchObject({ code: "conflict" });
    await runs.result(runId);
    const limits = [{ measure: "timeMs", limit: 7_200_000 }];
    expect(await runs.result((await runs.fork(runId, { step: "rest" })).runId)).toMatchObject({ budget: { limits } });

    const schedule = {
      schedule: "budgeted",
      source: "log(1);",
      cron: "* * * * * *",
      budget: "2h",
      language: "2",
    } as const;
    expect((await runs.setSchedule(schedule)).budget).toEqual({ timeMs: 7_200_000 });
    await until("a run has started", async () => (await runs.list({ schedule: "budgeted" })).total > 0, WAIT_MS);
    await runs.deleteSchedule("budgeted");
    const [scheduled] = (await runs.list({ schedule: "budgeted" })).runs;
    expect(await runs.result(scheduled.runId)).toMatchObject({ state: "completed", budget: { limits } });
  });
});

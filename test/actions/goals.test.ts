/** Actions through the public API: results, progress, cancellation, checkpoints and recovery. */
import { afterAll, beforeAll, describe, test } from "vitest";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { type Goal, connect } from "../../shared/sdk/index.ts";
import { CotalError, UncertainOutcome, z } from "../../shared/sdk/endpoint/index.ts";
import { GOAL_DETAIL } from "../../shared/actions/contract/goal-shapes.ts";
import { MAX_GOAL_BYTES } from "../../shared/actions/contract/goal.ts";
import { noticeFilter, progressGrant, submitterOf } from "../../shared/actions/contract/subjects.ts";
import {
  type Job,
  type JobsEndpoint,
  aborted,
  collect,
  echo,
  jobsEndpoint,
} from "../support/endpoints/jobs-endpoint.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";

let space: TestSpace;
let jobs: JobsEndpoint;
let alice: Awaited<ReturnType<JobsEndpoint["caller"]>>;
const behaviours = new Map<string, Job>();
const HOUR_MS = 3_600_000;

beforeAll(async () => {
  space = await startSpace();
  jobs = await jobsEndpoint(space, "jobs");
  await jobs.host((args, goal) => (behaviours.get(goal.goalId) ?? echo)(args, goal));
  alice = await jobs.caller("alice");
});
afterAll(async () => {
  await jobs.close();
  await space.stop();
});

function submit(id: string, job: Job = echo, command = "run"): Promise<Goal> {
  behaviours.set(id, job);
  return alice.submit(jobs.endpoint, command, { text: id }, { id });
}

const reaches = (goal: Goal, state: string): Promise<void> =>
  until(`${goal.id} is ${state}`, async () => (await goal.status()).state === state);

describe.concurrent("an action", () => {
  test("W136A.03 reports progress in order, and its result stays readable", async ({ expect }) => {
    const steps = Array.from({ length: 120 }, (_, step) => step);
    const goal = await submit("steps", async (args, { progress }) => {
      for (const step of steps) void progress(step);
      return args;
    });
    const events = await collect(goal.events());
    expect(events.map(({ data }) => data)).toEqual(steps);
    const reopened = alice.goals.open(jobs.endpoint, "steps");
    expect(await reopened.status()).toMatchObject({ state: "succeeded", attempt: 1, data: { text: "steps" } });
    expect(await collect(reopened.events({ after: events[117]?.seq ?? 0 }))).toEqual(events.slice(118));
    expect(await collect(alice.goals.list({ id: "steps" }))).toMatchObject([{ command: "run", state: "succeeded" }]);
  });

  test("W134.06 W136A.05 runs once per id, and other arguments conflict", async ({ expect }) => {
    let runs = 0;
    const count: Job = async () => ({ text: `run ${(runs += 1)}` });
    expect(await (await submit("once", count)).result()).toEqual({ text: "run 1" });
    expect(await (await submit("once", count)).result()).toEqual({ text: "run 1" });
    const other = alice.submit(jobs.endpoint, "run", { text: "other" }, { id: "once" });
    expect(await failure(other)).toMatchObject({ code: "conflict", outcome: "not-executed" });
  });

  test("does not use up its id on invalid arguments", async ({ expect }) => {
    for (const text of [1, "\ud800", "x".repeat(MAX_GOAL_BYTES)]) {
      expect((await failure(alice.submit(jobs.endpoint, "run", { text }, { id: "typo" }))).outcome).toBe(
        "not-executed",
      );
    }
    expect(await (await submit("typo")).result()).toEqual({ text: "typo" });
  });

  test("reports why it was quarantined", async ({ expect }) => {
    const error = await failure(alice.submit(jobs.endpoint, "run", { text: "\ud800" }));
    expect(error).toMatchObject({ message: "the submission has a lone surrogate", outcome: "not-executed" });
  });

  test.for<[string, Job, string, string]>([
    ["throws", () => Promise.reject(new CotalError("not-found", "no such job")), "failed", "not-found"],
    ["invents-code", () => Promise.reject(new CotalError("Deploy failed" as never, "")), "failed", "internal"],
    ["doubts", () => Promise.reject(new UncertainOutcome("no reply")), "uncertain", "deadline-exceeded"],
    ["breaks-contract", async () => ({ text: 1 }) as never, "failed", "internal"],
    ["returns-surrogate", async () => ({ text: "\ud800" }), "failed", "internal"],
    ["returns-too-much", async () => ({ text: "x".repeat(MAX_GOAL_BYTES) }), "failed", "resource-exhausted"],
  ])("that %s ends with a stored error", async ([id, job, state, code], { expect }) => {
    const error = await failure((await submit(id, job)).result());
    const outcome = state === "failed" ? "executed" : "unknown";
    expect(error).toMatchObject({ code, outcome, details: [{ kind: GOAL_DETAIL, id, state }] });
  });

  test("W136A.06 is uncertain after its readiness deadline", async ({ expect }) => {
    const goal = await submit("slow", (args, { signal }) => aborted(signal).catch(() => args), "boot");
    expect(await goal.outcome()).toMatchObject({ state: "uncertain", error: { code: "deadline-exceeded" } });
  });

  test("W136A.03 W134.13 is invisible to other callers", async ({ expect }) => {
    await submit("private", (_, { signal }) => aborted(signal));
    const bob = await jobs.caller("bob");
    const goal = bob.goals.open(jobs.endpoint, "private");
    expect((await failure(goal.result())).code).toBe("not-found");
    expect((await failure(goal.cancel())).code).toBe("failed-precondition");
    expect(await collect(bob.goals.list())).toEqual([]);
    const [nc, submitter] = [await space.connect(bob.minted), submitterOf(alice.minted.view)];
    for (const subject of [noticeFilter("main", { submitter }), progressGrant("main", submitter)]) {
      expect(await nc.subscribe(subject, { callback: () => undefined }).closed).toMatchObject({ subject });
    }
  });

  test("PD.11 a journal command without a goal records that it ran", async ({ expect }) => {
    const ran = Promise.withResolvers<string>();
    const entry = await submit("entry", async (args) => (ran.resolve(args.text), args), "log");
    expect([await ran.promise, (await entry.outcome()).state]).toEqual(["entry", "succeeded"]);
  });
});

describe.concurrent("W136A.04 cancelling", () => {
  test("waits for the handler to clean up, and fails once the goal has finished", async ({ expect }) => {
    const cleanUp = Promise.withResolvers<void>();
    const goal = await submit("graceful", (_, { signal }) =>
      aborted(signal).catch(() => cleanUp.promise.then(() => aborted(signal))),
    );
    await reaches(goal, "running");
    expect([(await goal.cancel()).state, (await goal.cancel()).state]).toEqual(["cancelling", "cancelling"]);
    cleanUp.resolve();
    expect((await failure(goal.result())).code).toBe("cancelled");
    expect(await failure(goal.cancel())).toMatchObject({
      code: "failed-precondition",
      details: [{ state: "cancelled" }],
    });
  });

  test("with terminate aborts the handler and ignores its result", async ({ expect }) => {
    const [started, reason] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()];
    const goal = await submit("terminate", async (args, { signal }) => {
      started.resolve();
      await aborted(signal).catch(reason.resolve);
      return args;
    });
    await started.promise;
    expect((await goal.cancel({ mode: "terminate" })).state).toBe("cancelled");
    expect(await reason.promise).toMatchObject({ code: "cancelled" });
    expect((await goal.status()).state).toBe("cancelled");
  });

  test("in a race with completion shows both sides the same result", async ({ expect }) => {
    for (let round = 0; round < 50; round += 1) {
      const finish = Promise.withResolvers<{ text: string }>();
      const goal = await submit(`race${round}`, () => finish.promise);
      if (round % 2 === 0) await reaches(goal, "running");
      setTimeout(finish.resolve, round % 3, { text: "done" });
      const seen = await goal.cancel({ mode: "terminate" }).catch((error: CotalError) => error.details[0]);
      expect([(await goal.outcome()).state, (await goal.status()).state]).toEqual([seen?.["state"], seen?.["state"]]);
    }
  });
});

describe.concurrent("a checkpoint", () => {
  test("that nobody answers expires the goal", async ({ expect }) => {
    const goal = await submit("unanswered", (_, { checkpoint }) => checkpoint("ask", { timeoutMs: 50 }));
    expect((await goal.outcome()).state).toBe("expired");
  });

  test("for approval cannot be answered by the caller, and is withdrawn with its goal", async ({
    expect,
    onTestFinished,
  }) => {
    const { text } = await space.mint({ actor: "boss", capabilities: ["approve"] });
    const boss = await connect({ servers: [space.url], credentials: { kind: "static", text } });
    onTestFinished(boss.close);
    const goal = await submit("approval", (_, { checkpoint }) =>
      checkpoint("ship", { timeoutMs: HOUR_MS, approval: true }),
    );
    await reaches(goal, "waiting");
    expect((await failure(goal.resume())).code).toBe("permission-denied");
    await until("it is listed", async () => (await approvalsOf(boss).list()).length === 1);
    await goal.cancel();
    expect((await goal.outcome()).state).toBe("cancelled");
    await until("it is withdrawn", async () => (await approvalsOf(boss).list()).length === 0);
  });

  test("W136A.06 a readiness deadline passes while no instance runs, and other goals wait", async ({
    expect,
    onTestFinished,
  }) => {
    const { endpoint, host, caller, close } = await jobsEndpoint(space, "overdue");
    onTestFinished(close);
    const started: string[] = [];
    const job: Job = async (args) => (started.push(args.text), args);
    const first = await host(job);
    const erin = await caller("erin");
    await (await erin.submit(endpoint, "run", { text: "before" })).result();
    await first.drain();
    const patient = await erin.submit(endpoint, "run", { text: "patient" });
    const overdue = await erin.submit(endpoint, "boot", { text: "overdue" });
    expect(await overdue.outcome()).toMatchObject({ state: "uncertain", error: { code: "deadline-exceeded" } });
    expect((await patient.status()).state).toBe("accepted");
    await host(job);
    await patient.result();
    expect(started).toEqual(["before", "patient"]);
  });

  test("W136A.07 goals are submitted, answered and cancelled while no instance runs", async ({
    expect,
    onTestFinished,
  }) => {
    const { endpoint, host, caller, close } = await jobsEndpoint(space, "offline");
    onTestFinished(close);
    const started: string[] = [];
    const job: Job = async (args, { checkpoint, attempt }) => {
      started.push(`${args.text} ${attempt}`);
      return args.text === "ask"
        ? { text: await checkpoint("name", { timeoutMs: HOUR_MS, schema: z.string() }) }
        : args;
    };
    const first = await host(job, { maxGoals: 1 });
    const [carol, dave] = await Promise.all([caller("carol"), caller("dave")]);
    const asking = await carol.submit(endpoint, "run", { text: "ask" });
    await reaches(asking, "waiting");
    // A waiting goal does not use the only slot.
    await (await carol.submit(endpoint, "run", { text: "beside" })).result();
    await first.drain();

    const unwanted = await dave.submit(endpoint, "run", { text: "unwanted" });
    const queued = await dave.submit(endpoint, "run", { text: "queued" });
    expect((await unwanted.cancel()).state).toBe("cancelled");
    expect((await failure(unwanted.result())).outcome).toBe("unknown");
    expect((await failure(asking.resume({ value: 7 }))).code).toBe("bad-request");
    await asking.resume({ value: "Ada" });
    expect((await failure(asking.resume({ value: "Grace" }))).code).toBe("conflict");

    await host(job, { maxGoals: 1 });
    expect(await Promise.all([asking.result(), queued.result()])).toEqual([{ text: "Ada" }, { text: "queued" }]);
    expect(started.toSorted()).toEqual(["ask 1", "ask 2", "beside 1", "queued 1"]);
  });
});

test("W136A.08 a submission that times out names its goal, which is decided later", async ({ expect }) => {
  await submit("warm");
  await space.provisioner.kill("SIGTERM");
  const error = await failure(alice.submit(jobs.endpoint, "run", { text: "late" }, { deadlineMs: 3000 }));
  expect(error).toMatchObject({ code: "deadline-exceeded", outcome: "unknown" });
  await space.provisioner.restart();
  const goal = alice.goals.open(jobs.endpoint, String(error.details[0]?.["id"]));
  await until("it is decided", () => goal.status().then(Boolean, String));
  expect(await goal.result()).toEqual({ text: "late" });
});

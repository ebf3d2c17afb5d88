/** Pruning, retention and quotas, in one space with a manager and a workflow host in this process. */
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { pruneRuns } from "../../services/workflow/commands/prune.ts";
import type { HostContext } from "../../services/workflow/context.ts";
import { createRunTable } from "../../services/workflow/store/run-table.ts";
import { leaderLast } from "../../shared/core/broker/storage/leader.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { managedAgent } from "../../shared/identity/client/managed-agent.ts";
import { connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { runActor } from "../../shared/identity/rows/runs.ts";
import { matching } from "../support/programs/cli.ts";
import { collect } from "../support/spaces/managed-space.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { put } from "../support/broker/raw-jetstream.ts";
import { finishAgentRun, storedBytes, storedSubjects, writeAskingPersona } from "../support/spaces/stored-work.ts";
import { until } from "../support/until.ts";
import { openTestHost } from "../support/workflows/workflow-host.ts";
import { ENDPOINT, type WorkflowSpace, callStep, startWorkflowSpace } from "../support/workflows/workflow-space.ts";
import { localSpaceAt } from "../support/spaces/local-space.ts";

const POLL = { timeout: 60_000, interval: 200 };

let space: WorkflowSpace;
let host: HostContext;
let store: NatsConnection;

beforeAll(async () => {
  space = await startWorkflowSpace("manager");
  ({ host } = await space.openHost());
  ({ nc: store } = await space.openStore());
  writeAskingPersona(space);
});
afterAll(() => store.close().then(space.stop));

const prune = () => space.json("run", "prune", "--older-than", "0s");
const submit = (id: string, session = space.session) => session.submit(ENDPOINT, "job", { text: id }, { id });
const subjectsWith = async (...texts: string[]): Promise<string[]> =>
  (await storedSubjects(store)).filter((subject) => texts.some((text) => subject.includes(text)));

/** The bucket and first key token of each row, or the stream and family of each fact. */
const kindsOf = (subjects: readonly string[]): string[] =>
  subjects
    .map((subject) => subject.split("."))
    .map(([root, bucket = "", first, , family]) =>
      root === "$KV"
        ? bucket.replace(/^cotal_|_main$/g, "") + (bucket.includes("acl") ? "" : ` ${first}`)
        : `${first} ${family}`,
    )
    .toSorted();

/** Sets a limit until the test ends. */
async function limit(what: string, option: string, value: string): Promise<void> {
  await space.json("limits", "set", what, option, value);
  onTestFinished(async () => {
    await space.json("limits", "set", what, option, "none");
  });
}

describe("run prune", () => {
  test("frees 75% of a run with an agent and an approval, and leaves only the permanent rows", async () => {
    await finishAgentRun(space);
    await prune();
    // The provisioner removes the rows of its commit logs once they are idle.
    await expect.poll(() => subjectsWith(".resultlog.", ".statelog."), POLL).toEqual([]);
    const [bytesBefore, before] = [await storedBytes(store), new Set(await storedSubjects(store))];
    // `natkey` rows and generated start keys expire by themselves.
    const added = async () =>
      (await storedSubjects(store)).filter((it) => !before.has(it) && !/\.(natkey|start)\./.test(it));
    await finishAgentRun(space);
    await expect
      .poll(async () => kindsOf(await added()).filter((kind) => kind === "records frontier"), POLL)
      .toHaveLength(2);
    const runBytes = (await storedBytes(store)) - bytesBefore;
    expect(runBytes).toBeGreaterThan(20_000);

    expect(await prune()).toMatchObject([{ pruned: 1 }]);
    const lifecycle = ["acl", "auth gate", "records frontier", "records lifecycle", "records uid"];
    await expect
      .poll(async () => kindsOf(await added()), POLL)
      .toEqual([...lifecycle, ...lifecycle, "records epname"].toSorted());
    expect((await storedBytes(store)) - bytesBefore).toBeLessThan(runBytes / 4);
  });

  test.each(["provisioner", "purge", "row"])("completes a prune that was interrupted before the %s", async (step) => {
    const source = `await ${callStep("job", step)}; await checkpoint("go", "Go?", { timeout: "1ms", onExpiry: "proceed" });`;
    const { runId } = await space.runs.start({ source, key: step });
    await space.untilState(runId, "completed");
    const crash = (): Promise<never> => Promise.reject(new Error("crashed"));
    const broken = {
      provisioner: { callProvisioner: crash },
      purge: { connectPruner: crash },
      row: { table: { ...host.table, remove: crash } },
    }[step];
    await expect(pruneRuns({ ...host, ...broken }, 0)).rejects.toThrow("crashed");
    // A run whose output is gone must not look as if it had none.
    const shown = await space.runs.get(runId).then(
      ({ state }) => state,
      ({ code }: { code: string }) => code,
    );
    expect(shown).toBe(step === "row" ? "not-found" : "completed");

    expect(await pruneRuns(host, 0)).toEqual({ pruned: 1, remaining: 0 });
    await expect
      .poll(async () => kindsOf(await subjectsWith(runId, runActor(runId), ".cp.workflow.")), POLL)
      .toEqual(["acl", "records lifecycle"]);
    await expect(space.runs.start({ source, key: step })).rejects.toThrow(/already finished and was pruned/);
    const starter = { ...space.session.me.principal, uid: space.session.me.uid };
    await expect(host.identities.admit({ runId, starter })).rejects.toMatchObject({ code: "permission-denied" });
    await expect(host.identities.login({ runId })).rejects.toMatchObject({ code: "permission-denied" });
    expect(space.callsWith(step)).toHaveLength(1);
  });

  test("keeps a chain's first id as long as its result", async () => {
    const source = 'if (cotal.input === null) cotal.continueAsNew(1); await sleep(5); cotal.output("end");';
    const { runId } = await space.runs.start({ source });
    await space.untilState(runId, "completed");
    await expect.poll(() => host.table.open(), POLL).toEqual([]);
    const { endedAt = 0 } = await space.runs.get(runId);
    expect(await pruneRuns({ ...host, now: () => endedAt }, 1)).toEqual({ pruned: 0, remaining: 0 });
    expect(await space.runs.get(runId)).toMatchObject({ output: "end" });
    expect(await pruneRuns({ ...host, now: () => endedAt }, 0)).toEqual({ pruned: 2, remaining: 0 });
  });

  test.each([
    [undefined, "3600"],
    ["own", ""],
  ])("leaves the key %s with the TTL '%s'", async (key, ttl) => {
    const { runId } = await space.runs.start({ source: "", key });
    await space.untilState(runId, "completed");
    const subject = `$KV.cotal_workflow_main.start.${(await host.table.read(runId))?.startId}`;
    const stored = async () =>
      (await leaderLast(store, "KV_cotal_workflow_main", subject))!.headers?.get("Nats-TTL") ?? "";
    expect(await stored()).toBe(ttl);
    expect(await pruneRuns(host, 0)).toMatchObject({ pruned: 1 });
    expect(await stored()).toBe(ttl);
  });

  test("removes what an earlier version's prune left", async () => {
    const runId = await space.startRun(`await ${callStep("job", "left")};`);
    await space.untilState(runId, "completed");
    await put(store, `$KV.cotal_workflow_main.state.${runId}`, JSON.stringify({ pruned: runId }));
    expect(await prune()).toMatchObject([{ pruned: 0 }]);
    await expect
      .poll(async () => kindsOf(await subjectsWith(runId, runActor(runId))), POLL)
      .toEqual(["acl", "records lifecycle"]);
  });
});

test("a host keeps open runs in memory, and lists finished ones from the bucket", async () => {
  const sleeping = await space.startRun('await sleep("1h");');
  await space.untilState(sleeping, "waiting");
  const row = await host.table.read(sleeping);
  const ids = Array.from({ length: 600 }, (_, index) => `finished${index}`);
  const finished = { ...row, name: "many", wake: undefined, end: { state: "completed", at: 1 }, cleanedUp: true };
  await Promise.all(
    ids.map((runId, createdAt) =>
      put(store, `$KV.cotal_workflow_main.state.${runId}`, JSON.stringify({ ...finished, runId, createdAt })),
    ),
  );
  const table = createRunTable(host.store);
  await table.catchUp();
  expect(table.open().map(({ runId }) => runId)).toEqual([sleeping]);
  expect(ids.filter((runId) => table.cached(runId) !== undefined)).toHaveLength(256);

  const first = await space.runs.list({ name: "many", limit: 3 });
  const second = await space.runs.list({ name: "many", limit: 3, cursor: first.cursor });
  expect([first.total, ...[...first.runs, ...second.runs].map(({ runId }) => runId)]).toEqual([
    600,
    ...ids.toReversed().slice(0, 6),
  ]);

  // This table misses both the run's end and its removal.
  await space.runs.cancel(sleeping);
  await space.untilState(sleeping, "cancelled");
  expect(await prune()).toMatchObject([{ pruned: 601 }]);
  await table.recheck();
  expect(table.open()).toEqual([]);
});

describe("retention", () => {
  test("W136A.05 removes results and checkpoints once it is on, and no retry runs them again, even after a restore", async () => {
    const { checkpoints } = space.served;
    const question = { token: "question", deadline: Date.now() + 3_600_000 };
    await checkpoints.create(question);
    await checkpoints.cancel("question");
    await checkpoints.create({ ...question, token: "waiting" });
    const goal = await submit("once");
    expect(await goal.result()).toEqual({ text: "once" });
    const keyed = { source: "cotal.output(1);", key: "finished" };
    const finished = await space.runs.start(keyed);
    expect(await space.json("limits", "show")).toMatchObject([{ work: { retentionSeconds: null } }]);

    await limit("work", "--age", "1s");
    // The checkpoint's two events have no content, and leave with their stream's age limit.
    const event = expect.stringMatching(/^epe /);
    await expect
      .poll(async () => kindsOf(await subjectsWith(".once", ".question")), POLL)
      .toEqual([event, event, "epf dec", "epf goal", "records cp"]);
    await expect.poll(() => space.runs.get(finished.runId).catch(String), POLL).toMatch(/no run/);
    const removed = { code: "expired", outcome: "executed", message: matching(/already ended as succeeded/) };
    // The first session still remembers the result.
    const retrying = await connect({
      servers: [space.url],
      credentials: signedIn({ actor: "person", state: space.state }),
      presence: false,
    });
    onTestFinished(retrying.close);
    await expect((await submit("once", retrying)).result()).rejects.toMatchObject(removed);
    expect(await collect(space.session.goals.list({ id: "once" }))).toMatchObject([
      { state: "succeeded", command: "job" },
    ]);
    await expect(retrying.submit(ENDPOINT, "job", { text: "other" }, { id: "once" })).rejects.toMatchObject({
      code: "conflict",
    });
    await expect(checkpoints.create(question)).rejects.toThrow(/already ended as cancelled/);
    expect(await checkpoints.get("waiting")).toMatchObject({ state: "waiting" });
    expect(space.callsWith("once")).toHaveLength(1);

    const backup = join(space.folder, "backup");
    await space.json("backup", "main", backup);
    const restored = localSpaceAt(join(space.folder, "restored"), await freePort());
    onTestFinished(async () => {
      await restored.run("down");
    });
    await restored.json("restore", backup, "--port", String(restored.port));
    await restored.json("up", "--detach");
    onTestFinished((await openTestHost({ url: restored.url, state: restored.state })).close);
    const session = await connect({
      servers: [restored.url],
      credentials: signedIn({ actor: "person", state: restored.state }),
    });
    onTestFinished(session.close);
    expect(await restored.json("limits", "show")).toMatchObject([{ work: { retentionSeconds: 1 } }]);
    await expect(session.goals.open(ENDPOINT, "once").result()).rejects.toMatchObject(removed);
    await expect(runsOf(session).start(keyed)).rejects.toThrow(/was pruned/);
  });

  test("keeps what an unfinished run or action needs, however old", async () => {
    const release = space.hold("slow");
    const slow = await submit("slow");
    await space.served.checkpoints.create({ token: "earlier", deadline: Date.now() + 3_600_000 });
    await space.served.checkpoints.cancel("earlier");
    const runId = await space.startRun(`
      const job = await ${callStep("job", "kept")};
      const first = await checkpoint("first", "First?");
      await checkpoint("second", "Second?");
      cotal.output([job.text, first.status]);`);
    await space.untilPending(runId, "first");
    await space.runs.answer(runId);
    await space.untilPending(runId, "second");
    await expect.poll(() => subjectsWith(".cp.workflow."), POLL).toHaveLength(4);
    const needed = () => subjectsWith(runActor(runId), ".cp.workflow.", "answer.workflow.", ".earlier", ".slow");
    const before = (await needed()).toSorted();

    // Two sweeps have passed once two later results are gone in turn.
    await limit("work", "--age", "1s");
    for (const id of ["later1", "later2"]) {
      const later = await submit(id);
      await expect.poll(async () => (await later.status()).data, POLL).toEqual({ evicted: true });
    }
    expect((await needed()).toSorted()).toEqual(before);
    await space.json("limits", "set", "work", "--age", "none");
    release();
    await space.runs.answer(runId);
    expect(await space.runs.result(runId)).toMatchObject({ output: ["kept", "resolved"] });
    expect(await slow.result()).toEqual({ text: "slow" });
  });

  test("removes a retired agent's rows, and its secret stays useless", async () => {
    const agents = agentsOf(space.session);
    const agent = await agents.spawn({ persona: "coder", name: "twice" });
    await limit("work", "--age", "1s");
    const [accessFile = ""] = globSync(join(space.state, "spaces/main/managed/agents/*/access.json"));
    const stolen = join(space.folder, "access.json");
    writeFileSync(stolen, readFileSync(accessFile), { mode: 0o600 });
    await (await connect({ ...managedAgent(stolen), presence: false })).close();
    await expect
      .poll(() => subjectsWith("epf.manager.goal").then((all) => all.filter((it) => it.endsWith(".result"))), POLL)
      .toEqual([]);
    await agents.despawn(agent);

    const left = async () => kindsOf(await subjectsWith(agent.uid, ".twice", ".goaleff."));
    await expect.poll(left, POLL).toEqual(["acl", "auth gate", "records frontier", "records lifecycle", "records uid"]);
    await expect(connect(managedAgent(stolen))).rejects.toMatchObject({ code: "unauthenticated" });
    await space.json("limits", "set", "work", "--age", "none");
    const successor = await agents.spawn({ persona: "coder", name: "twice" });
    await expect(connect(managedAgent(stolen))).rejects.toMatchObject({ code: "unauthenticated" });
    await agents.despawn(successor);
  });
});

describe("quotas", () => {
  const overQuota = (of: string) => ({
    code: "resource-exhausted",
    message: matching(new RegExp(`reached its quota of ${of}`)),
  });
  const reasonsOf = async (attempts: Promise<unknown>[]): Promise<unknown[]> =>
    (await Promise.allSettled(attempts)).flatMap((result) =>
      result.status === "rejected" ? [result.reason as unknown] : [],
    );

  test("limit an owner's agents, also when they are spawned together", async () => {
    const agents = agentsOf(space.session);
    await limit("agents", "--count", "1");
    const spawns = ["one", "two"].map((name) => agents.spawn({ persona: "coder", name }));
    expect(await reasonsOf(spawns)).toMatchObject([overQuota("agents")]);
    await agents.despawn(await Promise.any(spawns));
    await agents.despawn(await agents.spawn({ persona: "coder", name: "three" }));
  });

  test("limit an owner's stored runs until some are pruned", async () => {
    await until("no run is open", () => host.table.open().length === 0);
    await prune();
    await limit("work", "--count", "2");
    const starts = [1, 2, 3].map(() => space.finish("cotal.output(1);"));
    expect(await reasonsOf(starts)).toMatchObject([overQuota("stored runs")]);
    await until("no run is open", () => host.table.open().length === 0);
    await prune();
    expect(await space.finish("cotal.output(1);")).toMatchObject({ state: "completed" });
  });

  test("limit an owner's stored results, but still answer a retry", async () => {
    await (await submit("allowed")).result();
    await limit("work", "--count", "1");
    let attempt = 0;
    const refusal = () => submit(`over${(attempt += 1)}`).catch((error: unknown) => error);
    await expect.poll(refusal, POLL).toMatchObject(overQuota("stored results"));
    expect(await (await submit("allowed")).result()).toEqual({ text: "allowed" });
  });
});

test.each([
  [["agents", "--age", "1d"], /agents have no age limit/],
  [["work", "--age", "1d", "--dry-run"], /--dry-run is not available/],
  [["work", "--age", "0s"], /./],
])("limits set %j is rejected and changes nothing", async (args, message) => {
  const { code, err } = await space.run("limits", "set", ...args);
  expect([code === 0, err]).toEqual([false, matching(message)]);
  const work = { retentionSeconds: null, workPerOwner: null, agentsPerOwner: null };
  expect(await space.json("limits", "show")).toMatchObject([{ work }]);
});

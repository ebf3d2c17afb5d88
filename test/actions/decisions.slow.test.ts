/** The canonicalizer's decisions on submissions from clients other than the SDK, and the fencing of executors. */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { decide } from "../../services/provisioner/actions/decide.ts";
import { handleWork } from "../../services/provisioner/actions/executors.ts";
import { writeStatus } from "../../services/provisioner/endpoints/instance-records.ts";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { consumersOf } from "../../shared/core/broker/consumers/list.ts";
import { readDecision, readEffect } from "../../shared/actions/server/facts.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { deleteConsumer, streamState } from "../../shared/core/broker/streams/ensure.ts";
import { builtinContract } from "../../shared/profiles/builtin-contracts.ts";
import { CheckAnswer } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { jsApi } from "../../shared/core/contract/broker-subjects.ts";
import { digestOf } from "../../shared/core/contract/canonical.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { effectsDurable, decisionSubject } from "../../shared/actions/contract/subjects.ts";
import { AclRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import {
  type Job,
  type JobsEndpoint,
  aborted,
  collect,
  jobsEndpoint,
  rawSubmission,
  refOf,
} from "../support/endpoints/jobs-endpoint.ts";
import { expectSettled, openJournal } from "../support/endpoints/journal.ts";
import { expectQuarantined } from "./support/malformed-submissions.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";
import { encodeJson } from "../../shared/core/contract/json.ts";

const names = spaceNames("main");
let space: TestSpace;
let store: NatsConnection;
let jobs: JobsEndpoint;
let alice: Awaited<ReturnType<JobsEndpoint["caller"]>>;
const runs: string[] = [];
/** A goal with an entry here waits until it resolves. */
const holds = new Map<string, Promise<void>>();

const job: Job = async (args, { goalId, signal, waitFor }) => {
  runs.push(goalId);
  if (holds.has(goalId)) await waitFor(Promise.race([holds.get(goalId), aborted(signal)]));
  return args;
};

beforeAll(async () => {
  space = await startSpace();
  store = await space.store();
  jobs = await jobsEndpoint(space, "jobs");
  await jobs.host(job);
  alice = await jobs.caller("alice");
});
afterAll(async () => {
  await jobs.close();
  await space.stop();
});

const ref = (id: string) => refOf(alice.minted, jobs.endpoint, id);
const decisionOf = (id: string) => readDecision({ store, space: "main" }, ref(id));

async function append({ subject, data }: ReturnType<typeof rawSubmission>) {
  const { seq } = await createWriter({ nc: store }).append(names.epj, subject, data);
  return { subject, data, seq, headerNames: [] };
}

function hold(...ids: string[]): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  for (const id of ids) holds.set(id, promise);
  return resolve;
}

async function journalFor(...crashAt: [Parameters<typeof openJournal>[1]?]) {
  const { journal, close } = await openJournal(space, ...crashAt);
  onTestFinished(close);
  return journal;
}

const op = { endpoint: "com.example.jobs", command: "run" };

test.each(
  Object.entries<[string, object, string?]>({
    version: ["unsupported-version", { v: 2 }],
    op: ["op-mismatch", { op: { ...op, command: "boot" } }],
    command: ["unimplemented", {}, "missing"],
    class: ["class-mismatch", { class: "ephemeral" }],
    sender: ["sender-mismatch", { from: { id: "local.bob", name: "bob" } }],
    digest: ["contract-mismatch", { op: { ...op, inputDigest: digestOf("") } }],
    target: ["target-mismatch", {}, "inspect"],
    goal: ["bad-request", { goalId: undefined }],
    reply: ["bad-request", { replyExpected: true }],
    args: ["bad-request", { args: { text: 1 } }],
    size: ["resource-exhausted", { args: { text: "x".repeat(2 ** 20 - 700) } }, "bulk"],
  }),
)(
  "W133.14 W134.09 W134.15 a submission with an invalid %s gets a rejection that its caller can read",
  async (id, [code, ...how]) => {
    await append(rawSubmission(ref(id), ...how));
    await expectSettled(store, jobs.endpoint);
    expect(await failure(alice.goals.open(jobs.endpoint, id).result())).toMatchObject({
      code,
      outcome: "not-executed",
    });
    expect(runs).not.toContain(id);
  },
);

test("W134.04 the SDK appends each copy without headers", async () => {
  const { subject } = rawSubmission(ref("copy"));
  const seen = store.subscribe(subject, { max: 2 });
  await store.flush();
  await Promise.all([1, 2].map(() => alice.submit(jobs.endpoint, "run", { text: "" }, { id: "copy" })));
  for await (const message of seen) {
    expect([message.headers?.has("Nats-Msg-Id") ?? false, message.json()]).toMatchObject([
      false,
      { replyExpected: false },
    ]);
  }
});

test("W134.06 W134.08 twenty writers that race duplicate and conflicting submissions agree", async () => {
  const writers = await Promise.all(Array.from({ length: 20 }, () => journalFor()));
  for (let round = 0; round < 10; round += 1) {
    const goalId = `race${round}`;
    const ids = round % 2 === 0 ? [goalId] : [`${goalId}a`, `${goalId}b`];
    const facts = await Promise.all(
      writers.map(async (writer, index) => {
        const id = ids[index % ids.length] ?? "";
        const submission = await append(rawSubmission(ref(id), { goalId, args: { text: `v${index % 3}` } }));
        return { id, seen: await decide(writer, jobs.endpoint, submission) };
      }),
    );
    for (const { id, seen } of facts) expect(seen).toEqual(await decisionOf(id));
    const accepted = (await Promise.all(ids.map(decisionOf))).filter((fact) => fact?.decision === "accepted");
    await expectSettled(store, jobs.endpoint);
    expect(accepted.map(({ request }) => request.args)).toEqual([
      await alice.goals.open(jobs.endpoint, goalId).result(),
    ]);
    expect(runs.filter((id) => id === goalId)).toHaveLength(1);
  }
});

test("W134.10 malformed submissions are quarantined while valid work proceeds", () => expectQuarantined(space, 200));

test.each([
  [names.epj, "canon_com_example_jobs", "epj.com_example_jobs.>"],
  [names.epf, "eff_com_example_jobs", "epf.com_example_jobs.dec.>"],
  [names.eptRequest, "timerw_main", "ept.*.*.*.*.schedule"],
])("PD.09 %s has the consumer %s, with one exact filter", async (stream, name, filter) => {
  expect((await store.request(jsApi.consumerInfo(stream, name), "", { timeout: 20_000 })).json()).toMatchObject({
    config: { durable_name: name, filter_subject: `cotal.main.${filter}`, ack_policy: "explicit" },
  });
});

test("W134.16 work completes although nothing consumes events", async () => {
  expect(await (await alice.submit(jobs.endpoint, "run", { text: "quiet" })).result()).toEqual({ text: "quiet" });
  expect(await collect(consumersOf(store, names.epe))).toEqual([]);
});

test("PD.11 an accepted command whose target is gone is recorded as cancelled, and does not run", async () => {
  await (await alice.submit(jobs.endpoint, "log", { text: "" }, { id: "template" })).result();
  const target = { ...alice.me.principal, lifecycleUid: "z".repeat(26) };
  const accepted = encodeJson({ ...(await decisionOf("template")), id: "orphan", target });
  await createWriter({ nc: store }).create(names.epf, decisionSubject("main", ref("orphan")), accepted);
  await expect
    .poll(() => readEffect({ store, space: "main" }, ref("orphan")))
    .toMatchObject({ outcome: "cancelled", cancelled: { target: target.lifecycleUid } });
  expect(runs).not.toContain("orphan");
  expect(await readEffect({ store, space: "main" }, ref("template"))).toMatchObject({ outcome: "ran" });
});

test("W134.11 work runs from its acceptance, without the submission", async () => {
  await decide(await journalFor(), jobs.endpoint, { ...rawSubmission(ref("unstored")), seq: 1e9, headerNames: [] });
  expect(await alice.goals.open(jobs.endpoint, "unstored").result()).toEqual({ text: "unstored" });
});

test("W136A.01 losing the capability rejects new goals, and stops only those that reauthorize", async () => {
  const bob = await jobs.caller("bob");
  const release = hold("run", "audit");
  const goals = await Promise.all(["run", "audit"].map((id) => bob.submit(jobs.endpoint, id, { text: id }, { id })));
  const grant = { bucket: names.bucket.acl, key: ledgerKey.acl(bob.me.principal, bob.me.uid) };
  await new Bucket(store, grant.bucket).update(grant.key, (row) => ({ ...AclRow.parse(row), capabilities: [] }));
  expect((await failure(bob.submit(jobs.endpoint, "run", { text: "" }))).code).toBe("permission-denied");
  release();
  expect(await Promise.all(goals.map((goal) => goal.outcome()))).toMatchObject([
    { state: "succeeded" },
    { state: "failed", error: { code: "permission-denied" } },
  ]);
});

test("PD.02 W136A.07 retiring a target rejects its undecided and new work, and expires its goals", async () => {
  const { principal, uid } = (await space.mint({ actor: "target" })).view;
  const target = { ...principal, lifecycleUid: uid };
  const submit = (id: string) =>
    alice.submit(jobs.endpoint, "inspect", { text: id }, { id, target: { mode: "owner", ...target } });
  const release = hold("accepted");
  const goal = await submit("accepted");
  const undecided = rawSubmission(ref("undecided"), { target }, "inspect", { mode: "owner", owner: principal.owner });
  const crashing = await journalFor({ at: 3, when: "before" });
  await expect(decide(crashing, jobs.endpoint, { ...undecided, seq: 1e9, headerNames: [] })).rejects.toThrow("died");

  const { opId } = (await space.call("deprovision", principal)) as { opId: string };
  await space.call("deprovision-complete", { ...principal, uid, opId });
  expect(await decisionOf("undecided")).toMatchObject({ decision: "rejected", error: { code: "expired" } });
  await space.mint({ actor: "target" });
  expect((await failure(submit("afterwards"))).code).toBe("expired");
  release();
  expect((await goal.outcome()).state).toBe("expired");
});

test("W136A.07 neither another instance nor a superseded epoch can take or finish a running goal", async () => {
  const { endpoint, host, caller, close } = await jobsEndpoint(space, "fenced");
  onTestFinished(close);
  const first = await host(job);
  const carol = await caller("carol");
  hold("fenced");
  const goal = await carol.submit(endpoint, "run", { text: "" }, { id: "fenced" });
  await until("it has started", () => runs.includes("fenced"));
  const journal = await journalFor();
  const fenced = refOf(carol.minted, endpoint, "fenced");
  const work = { ...fenced, sourceSeq: (await readDecision(journal, fenced))?.sourceSeq ?? 0 };
  const finish = { op: "finish", work, outcome: { state: "failed" } } as const;
  const register = async (instanceId: string, epoch: number) => {
    const records = { space: "main", store, names, writer: createWriter({ nc: store }) };
    await writeStatus(records, { endpoint, instanceId }, { epoch, state: "ready", observedSpecRevision: 1 });
    return { endpoint, instanceId, epoch };
  };

  const other = await register("b".repeat(26), 1);
  expect(await handleWork(journal, other, { op: "start", work })).toEqual({ next: "drop" });
  expect(await handleWork(journal, other, finish)).toEqual({ next: "drop" });
  const successor = await register(first.instanceId, first.epoch + 1);
  expect(await handleWork(journal, { ...successor, epoch: first.epoch }, finish)).toEqual({ next: "drop" });
  expect(await handleWork(journal, successor, { op: "start", work })).toEqual({ next: "run", attempt: 2 });
  await handleWork(journal, successor, { ...finish, outcome: { state: "succeeded", data: "successor" } });
  expect(await goal.result()).toBe("successor");
});

test("finished work does not run again when its acknowledgement is lost", async () => {
  for (const command of ["run", "log"]) await (await alice.submit(jobs.endpoint, command, { text: "" })).result();
  await expectSettled(store, jobs.endpoint);
  const before = [...runs];
  await deleteConsumer(store, names.epf, effectsDurable(jobs.endpoint));
  await expectSettled(store, jobs.endpoint);
  expect(runs).toEqual(before);
});

test("W134.14 PH.03 facts are kept, and doctor reports a short age limit and work that nobody takes", async () => {
  const { config } = await streamState(store, names.epf);
  expect(config).toMatchObject({ max_age: 0, discard: "new", deny_delete: true, deny_purge: true });
  await apiRequest(store, jsApi.streamUpdate(names.epf), "limit facts", { ...config, max_age: 86_400e9 });
  const { endpoint, host, caller, close } = await jobsEndpoint(space, "idle");
  onTestFinished(close);
  const { drain } = await host(job);
  await expectSettled(store, endpoint);
  await drain();
  const dave = await caller("dave");
  const findings = async () =>
    CheckAnswer.parse(await space.call("check", {})).findings.filter(({ check }) => check === "goals");
  await until("no pull is left", async () =>
    (await collect(consumersOf(store, names.epf))).some(
      ({ name, openPulls }) => name === effectsDurable(endpoint) && openPulls === 0,
    ),
  );
  await dave.submit(endpoint, "run", { text: "" });
  await expect.poll(findings).toMatchObject([{ level: "error" }, { level: "warning" }]);
});

test("a queued submission to a built-in endpoint is rejected once its sender is retired", async () => {
  const { journal, close } = await openJournal(space);
  onTestFinished(close);
  const leaver = await space.mint({ actor: "leaver" });
  const { principal, uid } = leaver.view;
  const { inputDigest, outputDigest } = builtinContract("manager").commands.get("spawn")?.document ?? {};
  const body = { op: { endpoint: "manager", command: "spawn", inputDigest, outputDigest }, args: { persona: "a" } };
  const submit = async (id: string) =>
    decide(journal, "manager", await append(rawSubmission(refOf(leaver, "manager", id), body, "spawn")));
  const rejected = { error: { code: "permission-denied", detail: "the caller was retired" } };
  expect(await submit("active")).toMatchObject({ decision: "accepted" });
  const { opId } = (await space.call("deprovision", principal)) as { opId: string };
  expect(await submit("retiring")).toMatchObject(rejected);
  await space.call("deprovision-complete", { ...principal, uid, opId });
  await space.mint({ actor: "leaver" });
  expect(await submit("replaced")).toMatchObject(rejected);
});

/** Checkpoints and approvals through the SDK, with ordinary credentials and a provisioner process. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { leaderLast } from "../../shared/core/broker/storage/leader.ts";
import { createCheckpoints } from "../../shared/checkpoints/client/checkpoints.ts";
import { type Session, approvalId, approvalsOf } from "../../shared/sdk/index.ts";
import { type Checkpoints, type Host, handlersOf, hostEndpoint } from "../../shared/sdk/endpoint/index.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { recordKey } from "../../shared/endpoints/rows/record-kinds.ts";
import { timerSubject } from "../../shared/checkpoints/rows.ts";
import { CLOCK, ENDPOINT, clockService } from "../support/endpoints/clock-endpoint.ts";
import { failure } from "../support/refusal.ts";
import type { Sessions } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";

const deadline = Date.now() + 3_600_000;
let space: TestSpace;
let sessions: Sessions;
let host: Host;
let checkpoints: Checkpoints;
let alice: Session;
let agent: Session;
let stranger: Session;

beforeAll(async () => {
  space = await startSpace({ delivery: false });
  sessions = space.sessions;
  const { text } = await clockService(space);
  host = await hostEndpoint(
    { servers: [space.url], credentials: { kind: "static", text } },
    { endpoint: ENDPOINT, clusters: [CLOCK], handlers: handlersOf(CLOCK, { now: async () => ({ by: "host" }) }) },
  );
  ({ checkpoints } = host);
  alice = await sessions.minted({ actor: "alice", capabilities: ["approve"] });
  agent = await sessions.minted({ actor: "agent" });
  stranger = await sessions.minted({ owner: "other", actor: "eve", capabilities: ["approve", "serve"] });
});
afterAll(async () => {
  await host.drain();
  await space.stop();
});

const codeOf = async (pending: Promise<unknown>) => (await failure(pending)).code;
const question = () => ({ prompt: "Deploy?", owner: alice.me.principal.owner });
const listed = async (session: Session) => (await approvalsOf(session).list()).map(({ token }) => token);

test("W136A.09 a timer expires at its deadline, and creating it again returns the outcome", async () => {
  const soon = Date.now() + 100;
  const timer = await checkpoints.sleepUntil("nap", soon);
  expect(timer.state).toBe("expired");
  expect(timer.settledAt).toBeGreaterThanOrEqual(soon);
  expect(await checkpoints.sleepUntil("nap", deadline)).toEqual(timer);
  expect(await codeOf(checkpoints.create({ token: "nap", deadline, approval: question() }))).toBe("conflict");
  expect(await codeOf(checkpoints.extend("nap", deadline))).toBe("expired");
});

test("W136A.11 only the holder's lifecycle can resume, and only once", async () => {
  const by = agent.me;
  await checkpoints.create({ token: "held", deadline, holder: { id: dotForm(by.principal), lifecycleUid: by.uid } });
  const waiting = checkpoints.wait("held");
  expect(await codeOf(checkpoints.resume("held", { by: alice.me }))).toBe("permission-denied");
  expect(await codeOf(checkpoints.resume("held", { by: { ...by, uid: alice.me.uid } }))).toBe("permission-denied");
  await checkpoints.resume("held", { by, value: 7 });
  expect(await waiting).toMatchObject({ state: "resumed", answer: { value: 7, by: dotForm(by.principal) } });
  expect(await codeOf(checkpoints.resume("held", { by, value: 7 }))).toBe("conflict");
  expect((await checkpoints.cancel("held")).state).toBe("resumed");
});

test("an approval needs the owner's approve capability and an answer that matches the schema", async () => {
  const schema = { type: "object", properties: { replicas: { type: "integer" } }, required: ["replicas"] };
  const asked = await checkpoints.create({ token: "deploy", deadline, schema, approval: question() });
  expect(await listed(alice)).toContain("deploy");
  expect(await listed(stranger)).not.toContain("deploy");
  expect(await codeOf(approvalsOf(stranger).deny(asked))).toBe("permission-denied");
  expect(await codeOf(approvalsOf(agent).deny(asked))).toBe("permission-denied");
  expect(await codeOf(checkpoints.resume("deploy", { by: agent.me, deny: true }))).toBe("permission-denied");
  const { approve } = approvalsOf(alice);
  expect((await failure(approve(asked, { value: { replicas: "two" } }))).message).toContain("/replicas");
  await approve(approvalId(asked), { value: { replicas: 2 } });
  expect(await checkpoints.wait("deploy")).toMatchObject({ state: "resumed", answer: { value: { replicas: 2 } } });
  expect(await listed(alice)).not.toContain("deploy");
});

test("an endpoint cannot answer in an approver's name", async () => {
  await checkpoints.create({ token: "claimed", deadline, approval: question() });
  expect(await codeOf(checkpoints.resume("claimed", { by: alice.me }))).toBe("permission-denied");
  expect((await checkpoints.cancel("claimed")).state).toBe("cancelled");
});

test("a named approver of another owner can deny", async () => {
  const approval = { ...question(), approver: dotForm(stranger.me.principal) };
  const asked = await checkpoints.create({ token: "named", deadline, schema: { type: "string" }, approval });
  await approvalsOf(stranger).deny(approvalId(asked), { note: "not today" });
  expect(await checkpoints.wait("named")).toMatchObject({ state: "denied", answer: { note: "not today" } });
});

test("an approver with admin can answer for another owner", async () => {
  const admin = await sessions.minted({ owner: "other", actor: "admin", capabilities: ["admin", "approve"] });
  const asked = await checkpoints.create({ token: "for-admin", deadline, approval: question() });
  expect((await approvalsOf(admin).approve(approvalId(asked))).state).toBe("resumed");
});

test("the timer writer removes a schedule request once it is handled", async () => {
  const store = await space.store();
  const subject = timerSubject("main", { ...host, endpoint: ENDPOINT, token: "unknown" }, "schedule");
  expect((await store.request(subject, "{", { timeout: 20_000 })).json()).toMatchObject({ seq: 1 });
  await until("the request is gone", async () => (await leaderLast(store, "EPT_REQ_main", subject)) === undefined);
});

test("large approvals are listed in pages, and cancelled or expired ones cannot be answered", async () => {
  const tokens = ["a", "b", "c", "d", "e"];
  const approval = { ...question(), details: "x".repeat(60_000) };
  for (const token of tokens) await checkpoints.create({ token, deadline, approval });
  expect(await listed(alice)).toEqual(tokens);
  expect(await codeOf(approvalsOf(alice).approve(await checkpoints.cancel("a")))).toBe("conflict");
  expect(await codeOf(approvalsOf(alice).approve(await checkpoints.extend("b", 0)))).toBe("expired");
  expect(await listed(alice)).toEqual(["c", "d", "e"]);
});

test("other owners, superseded epochs and invalid requests are rejected", async () => {
  const instance = { endpoint: ENDPOINT, instanceId: host.instanceId, epoch: host.epoch, call: host.session.call };
  const read = (change: object) => codeOf(createCheckpoints({ ...instance, ...change }).get("nap"));
  expect(await read({ call: stranger.call })).toBe("permission-denied");
  expect(await read({ endpoint: "manager" })).toBe("permission-denied");
  expect(await read({ epoch: host.epoch - 1 })).toBe("expired");
  const create = (change: object) => codeOf(checkpoints.create({ token: "bad", deadline, ...change }));
  expect(await create({ token: "a.b" })).toBe("bad-request");
  expect(await create({ deadline: Infinity })).toBe("bad-request");
  expect(await create({ schema: { type: "text" } })).toBe("contract-invalid");
  for (const details of ["x".repeat(70_000), JSON.parse("[".repeat(100) + "]".repeat(100)) as unknown]) {
    expect(await create({ approval: { ...question(), details } })).toBe("bad-request");
  }
  expect(await codeOf(checkpoints.wait("bad"))).toBe("not-found");
});

test("a wait survives a provisioner restart, and aborting another wait does not affect it", async () => {
  const asked = await checkpoints.create({ token: "restart", deadline, approval: question() });
  const abort = new AbortController();
  const [kept, aborted] = [checkpoints.wait("restart"), checkpoints.wait("restart", abort.signal)];
  abort.abort(new Error("enough"));
  await expect(aborted).rejects.toThrow("enough");
  await space.provisioner.kill("SIGTERM");
  await space.provisioner.restart();
  await approvalsOf(alice).approve(approvalId(asked));
  expect((await kept).state).toBe("resumed");
});

test("a damaged checkpoint does not hide other approvals", async () => {
  for (const token of ["damaged", "intact"]) await checkpoints.create({ token, deadline, approval: question() });
  const key = recordKey("cp", { endpoint: ENDPOINT, token: "damaged" }, "spec");
  await (await space.store()).request(`$KV.cotal_records_main.${key}`, "{", { timeout: 20_000 });
  expect((await listed(alice)).at(-1)).toBe("intact");
});

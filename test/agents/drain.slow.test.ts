/** Replacing the holders of a role while clients that never retry keep asking it. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { readStackRecord } from "../../shared/local/stack-record.ts";
import { type ManagedSpace, sigkill, startManagedSpace, untilAgent } from "../support/spaces/managed-space.ts";
import { startA2aServer } from "./a2a/server.ts";
import { ACP, THREADS, defineRole, program } from "./support/holders.ts";
import { startTraffic } from "./support/traffic.ts";

const POLL = { timeout: 60_000 };
const LONG_MS = 600_000;

let space: ManagedSpace;

beforeAll(async () => {
  space = await startManagedSpace();
});
afterAll(() => space.stop());

async function beginDrain(agent: { name: string }) {
  const ended = space.agents.despawn(agent.name, { drainMs: LONG_MS, reason: "replaced" });
  await untilAgent(space.agents, agent.name, { state: "stopping" });
  return { ended };
}

const KINDS = [
  ["an ACP agent with one conversation", ACP],
  ["an ACP agent with threads", [...ACP, ...THREADS]],
  ["an SDK program", program()],
] as const;

describe.each(KINDS)("%s", (_kind, fields) => {
  test("finishes its request while it is drained, and its threads move meanwhile", async () => {
    const { spawn, ask, start, release } = defineRole(space, ...fields);
    const old = await spawn();
    await ask("first", "idle");
    const [held, next] = [await start("hold one"), await spawn()];
    const { ended } = await beginDrain(old);
    expect(await space.agents.get(old)).toMatchObject({ serving: false, drainsUntil: expect.any(Number) });
    expect(await ask("second", "idle")).toMatchObject({ state: "answered", agent: next.id, conversationLost: true });
    expect(await ask("third", "idle")).toMatchObject({ agent: next.id, conversationLost: false });
    expect(await ask("new")).toMatchObject({ state: "answered", agent: next.id });
    release("one");
    expect(await held.result()).toMatchObject({ state: "answered", agent: old.id });
    expect(await ended).toMatchObject({ state: "stopped", ended: { reason: "replaced" } });
  });

  test.each([
    ["its drain's time is up", { drainMs: 100 }],
    ["it is despawned without a drain", {}],
  ])("loses no open follow-up when %s", async (_when, options) => {
    const { spawn, ask, send, start, release } = defineRole(space, ...fields);
    const old = await spawn();
    const threads = ["a", "b", "c"];
    for (const thread of threads) await ask("first", thread);
    const open = [await start("hold all", "a"), await send("hold all", "b"), await send("hold all", "c")];
    const next = await spawn();
    await space.agents.despawn(old, options);
    release("all");
    for (const request of open)
      expect(await request.result()).toMatchObject({ state: "answered", agent: next.id, conversationLost: true });
  });

  test("is replaced, and scaled to three and back, without a failed request", { timeout: 240_000 }, async () => {
    const { role, spawn } = defineRole(space, ...fields);
    const first = await spawn();
    const traffic = await startTraffic(space, role);
    await traffic.untilAnsweredBy(first.id);
    const second = await space.agents.waitUntilServing(await spawn(), { stableMs: 0 });
    await space.agents.despawn(first, { drainMs: LONG_MS });
    const extra = await Promise.all([spawn(), spawn()]);
    for (const { id } of extra) await traffic.untilAnsweredBy(id);
    await Promise.all([second, extra[0]].map((agent) => space.agents.despawn(agent, { drainMs: LONG_MS })));
    await traffic.untilAnsweredBy(extra[1].id);
    expect(await traffic.stop()).toEqual([]);
  });
});

test("a drain continues after its manager is killed, and can be repeated and shortened", async () => {
  const { spawn, start, release } = defineRole(space, ...ACP);
  const old = await spawn();
  const [held, next] = [await start("hold one"), await spawn()];
  const { ended } = await beginDrain(old);
  const settled = ended.catch(() => undefined);
  const { drainsUntil } = await space.agents.get(old);
  sigkill(readStackRecord(space.state).children.find(({ name }) => name === "manager").process.pid);
  await untilAgent(space.agents, old.name, { state: "stopping", drainsUntil, runnerPid: old.runnerPid });
  expect((await space.run("ps")).out).toMatch(new RegExp(`${old.name}: finishing its work`));
  expect(await space.json("despawn", old.name, "--drain", "1s")).toMatchObject([{ ended: { reason: "replaced" } }]);
  release("one");
  expect(await held.result()).toMatchObject({ state: "answered", agent: next.id });
  await settled;
});

test("an A2A agent finishes its task, and the answer to its question goes to the next holder", async () => {
  const server = await startA2aServer();
  onTestFinished(server.stop);
  const { role, spawn, ask, start } = defineRole(space, "agent: a2a", `url: ${server.url}`);
  const old = await spawn();
  expect(await ask("question", "t")).toMatchObject({ state: "needs-input" });
  const [held, traffic] = [await start("hold"), await startTraffic(space, role)];
  await traffic.untilAnsweredBy(old.id);
  const next = await spawn();
  const { ended } = await beginDrain(old);
  expect(await ask("17", "t")).toMatchObject({ state: "answered", agent: next.id, conversationLost: true });
  server.release();
  expect(await held.result()).toMatchObject({ state: "answered", agent: old.id });
  await ended;
  await traffic.untilAnsweredBy(next.id);
  expect(await traffic.stop()).toEqual([]);
  expect(server.seen.executions.filter((text) => text === "hold")).toHaveLength(1);
});

describe.each([
  ["the scripted agent", ["agent: scripted", ...THREADS]],
  ["an SDK program", program()],
])("%s, which waits for a peer,", (_kind, fields) => {
  async function startWaiting(padding = "") {
    const [leads, peers] = [defineRole(space, ...fields), defineRole(space, ...program())];
    const [old, peer] = await Promise.all([leads.spawn(), peers.spawn()]);
    const request = await leads.start(`ask ${peer.name} hold reply ${padding}`);
    await expect.poll(peers.held, POLL).toHaveLength(1);
    return { old, request, peers, next: await leads.spawn() };
  }

  test("answers before its drain ends", async () => {
    const { old, request, peers } = await startWaiting();
    const { ended } = await beginDrain(old);
    await expect.poll(async () => (await space.run("logs", old.name)).out, POLL).toContain("Draining");
    peers.release("reply");
    expect(await request.result()).toMatchObject({ state: "answered", agent: old.id });
    await ended;
    expect(peers.held()).toHaveLength(1);
  });

  test("leaves a large request to the next holder when its time is up", async () => {
    const { old, request, peers, next } = await startWaiting("x".repeat(50_000));
    await space.agents.despawn(old, { drainMs: 100 });
    await expect.poll(peers.held, { timeout: 45_000 }).toHaveLength(2);
    peers.release("reply");
    expect(await request.result()).toMatchObject({ state: "answered", agent: next.id });
  });
});

test("a drain waits for an approval, and the role's last holder answers its follow-ups itself", async () => {
  const { spawn, ask, start } = defineRole(space, "agent: scripted", "permissions: ask", ...THREADS);
  const only = await spawn();
  await ask("first", "t");
  const request = await start("run make");
  const approvals = approvalsOf(space.session);
  await expect.poll(() => approvals.list(), POLL).toHaveLength(1);
  const { ended } = await beginDrain(only);
  expect(await ask("second", "t")).toMatchObject({ state: "answered", agent: only.id, conversationLost: false });
  const byName = await space.session.request({ agent: only.name }, "hello");
  expect(await byName.result()).toMatchObject({ state: "answered" });
  await approvals.approve((await approvals.list())[0]);
  expect(await request.result()).toMatchObject({ state: "answered", text: expect.stringContaining("approved") });
  await ended;
});

test("a follow-up fails if the role's last holder is despawned", async () => {
  const { spawn, ask, start } = defineRole(space, ...ACP);
  const only = await spawn();
  await ask("first", "t");
  const request = await start("hold never", "t");
  await space.agents.despawn(only, { drainMs: 0 });
  expect(await request.result()).toMatchObject({ state: "failed", text: expect.stringContaining("retired") });
});

test("a follow-up moves if the runner is killed during a drain", async () => {
  const { spawn, ask, start, release } = defineRole(space, ...ACP);
  const old = await spawn();
  await ask("first", "t");
  const [request, next] = [await start("hold one", "t"), await spawn()];
  const { ended } = await beginDrain(old);
  sigkill(old.runnerPid);
  expect(await ended).toMatchObject({ state: "stopped", restarts: 0 });
  release("one");
  expect(await request.result()).toMatchObject({ state: "answered", agent: next.id, conversationLost: true });
});

test("a program without the link to its runner gets SIGTERM, and its follow-up moves", async () => {
  const { spawn, ask, start, release } = defineRole(space, ...program("unlinked"));
  const old = await spawn();
  await ask("question", "t");
  const [request, next] = [await start("hold one", "t"), await spawn()];
  await space.agents.despawn(old, { drainMs: LONG_MS });
  release("one");
  expect(await request.result()).toMatchObject({ state: "answered", agent: next.id, conversationLost: true });
});

test("a terminal agent finishes its turn", async () => {
  const { spawn } = defineRole(space, "agent: terminal", 'command: ["cat"]', "permissions: allow");
  const agent = await spawn();
  const turn = space.agents.turn({ agent, prompt: "hello" });
  await untilAgent(space.agents, agent.name, { state: "working" });
  await space.agents.despawn(agent, { drainMs: LONG_MS });
  expect(await turn).toMatchObject({ status: "done" });
});

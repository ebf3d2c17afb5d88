/** Replacing the holders of a role while clients that never retry keep asking it. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { readStackRecord } from "../../shared/local/stack-record.ts";
import { THREAD_AGENT } from "../support/agents/thread-agent.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { type ManagedSpace, sigkill, startManagedSpace, untilAgent } from "../support/spaces/managed-space.ts";
import { startTraffic } from "./support/traffic.ts";

const POLL = { timeout: 60_000 };
const LONG_MS = 600_000;
const UNLIMITED = ['acceptFrom: ["*"]', "maxTurnsPerHour: 100000"];
const THREADS = ["conversations: per-thread", "maxConcurrentTurns: 4"];
const ACP = ["agent: acp", `command: ${JSON.stringify(THREAD_AGENT)}`];
const PROGRAM_FILE = join(import.meta.dirname, "support/holder-program.mjs");
const program = (...args: string[]): string[] => [
  "agent: program",
  `command: ${JSON.stringify([process.execPath, PROGRAM_FILE, sourceFile("shared/sdk/index"), ...args])}`,
];

let space: ManagedSpace;
let count = 0;

beforeAll(async () => {
  space = await startManagedSpace();
});
afterAll(() => space.stop());

/** A new role, whose holders have the persona of the same name. */
function defineRole(...fields: string[]) {
  const role = `role${(count += 1)}`;
  const cwd = join(space.workspace, role);
  mkdirSync(cwd);
  space.writePersona(role, `role: ${role}`, `cwd: ${cwd}`, ...UNLIMITED, ...fields);
  const spawn = async () => {
    const agent = await space.agents.spawn({ persona: role, name: `holder${(count += 1)}` });
    onTestFinished(async () => void (await space.agents.despawn(agent)));
    return { ...agent, id: `${agent.owner}.${agent.name}` };
  };
  const send = (text: string, thread?: string) => space.session.request({ role }, text, { thread });
  return {
    role,
    spawn,
    send,
    ask: async (text: string, thread?: string) => (await send(text, thread)).result(),
    /** Sends a request, and waits until a holder has started on it. */
    start: async (text: string, thread?: string) => {
      const request = await send(text, thread);
      await expect.poll(request.status, POLL).toMatchObject({ state: "working" });
      return request;
    },
    /** Lets the requests `hold NAME` finish. */
    release: (name: string) => writeFileSync(join(cwd, name), ""),
  };
}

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
    const { spawn, ask, start, release } = defineRole(...fields);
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
    const { spawn, ask, send, start, release } = defineRole(...fields);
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
    const { role, spawn } = defineRole(...fields);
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
  const { spawn, start, release } = defineRole(...ACP);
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

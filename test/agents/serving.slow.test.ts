/** What a spawn and `waitUntilServing` show about a role's new holder. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { THREAD_AGENT } from "../support/agents/thread-agent.ts";
import { matching } from "../support/programs/cli.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";
import { startA2aServer } from "./a2a/server.ts";
import { ACP, defineRole, program } from "./support/holders.ts";

let space: ManagedSpace;

beforeAll(async () => {
  space = await startManagedSpace();
});
afterAll(() => space.stop());

const spawn = (...fields: string[]) => defineRole(space, ...fields).spawn();

test.each([
  ["an ACP agent", ACP],
  ["the scripted agent", ["agent: scripted"]],
  ["a program that calls onRequest", program()],
])("%s is serving", async (_kind, fields) => {
  expect(await space.agents.waitUntilServing(await spawn(...fields), { stableMs: 300 })).toMatchObject({
    serving: true,
  });
});

test("a program that never calls onRequest is spawned, but is not serving", async () => {
  await expect(
    space.agents.waitUntilServing(await spawn(...program("deaf")), { timeoutMs: 1000 }),
  ).rejects.toMatchObject({
    code: "deadline-exceeded",
    message: matching(/has not called session.onRequest/),
  });
});

test("a program that exits soon after it connects is spawned, but ends before it counts as serving", async () => {
  const agent = await spawn(...program("exits"), "supervise: { maxRestarts: 1 }");
  await expect(space.agents.waitUntilServing(agent, { stableMs: 30_000 })).rejects.toMatchObject({
    code: "failed-precondition",
    message: matching(/exited with code 1/),
  });
});

test("a program that does not report is not taken for serving", async () => {
  await expect(space.agents.waitUntilServing(await spawn(...program("unlinked")))).rejects.toMatchObject({
    code: "unimplemented",
  });
});

test("an ACP agent that cannot open a conversation fails its spawn", async () => {
  const command = JSON.stringify([...THREAD_AGENT, "--no-session"]);
  await expect(spawn("agent: acp", `command: ${command}`)).rejects.toMatchObject({
    message: matching(/no model is set/),
  });
});

test("an A2A agent is serving only once its server is up", async () => {
  const server = await startA2aServer();
  onTestFinished(server.stop);
  server.stop();
  const agent = await spawn("agent: a2a", `url: ${server.url}`);
  await expect(space.agents.waitUntilServing(agent, { timeoutMs: 500 })).rejects.toMatchObject({
    code: "deadline-exceeded",
    message: matching(/A2A server .* is unavailable/),
  });
  await server.restart();
  const served = await space.agents.waitUntilServing(agent, { stableMs: 0 });
  expect(served).toMatchObject({ serving: true, pid: served.runnerPid });
  expect(served.pid).toBeGreaterThan(0);
});

/** What an erasure does with each kind of managed agent, and when it cannot reach one. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import * as contract from "../../../shared/spaces/contract/erasure.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { startA2aServer } from "../../agents/a2a/server.ts";
import { type ManagedSpace, personaText, startManagedSpace } from "../../support/spaces/managed-space.ts";
import { runErase, searchFolder, searchStreams } from "./markers.ts";

const POLL = { timeout: 60_000, interval: 200 };
let space: ManagedSpace;
let managerData: string;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  managerData = launcherPaths(space.state).managed("main");
});
afterAll(() => space.stop());

async function ask(agent: string, text: string): Promise<string> {
  const { id, state } = await (await space.session.request({ agent }, text)).result();
  expect(state).toBe("answered");
  return id;
}

test("an A2A member's server is named, and the transcripts of agents that have ended are erased", async () => {
  const server = await startA2aServer();
  space.defer(async () => server.stop());
  space.writePersona("remote", "agent: a2a", `url: ${server.url}`);
  await space.agents.spawn({ persona: "remote", name: "remote" });
  const [id] = [await ask("remote", "remotex-text"), await ask("remote", "keptx-text")];
  await space.agents.despawn("remote");
  expect(searchFolder(managerData, "remotex")).toEqual(["remotex-text in ended.json"]);
  expect(await runErase(space, id)).toMatchObject({ code: 5, kinds: ["remote-server"] });
  expect(searchFolder(managerData, "remotex")).toEqual([]);
  const { out } = await space.run("logs", "remote");
  expect(out).toContain("[erased]");
  expect(out).toContain("keptx-text");
});

test("the erasure waits for a turn that ignores its cancellation, and removes what that writes", async () => {
  const command = [process.execPath, join(import.meta.dirname, "../../support/agents/desk-agent.mjs")];
  space.writePersona("slow", "agent: acp", `command: ${JSON.stringify(command)}`);
  await space.agents.spawn({ persona: "slow", name: "slow" });
  const release = join(space.root, "release");
  const request = await space.session.request({ agent: "slow" }, `busyx-text hold ${release}`);
  await expect.poll(() => searchFolder(managerData, "busyx").join(), POLL).toContain("transcript");
  const erasing = runErase(space, request.id);
  await expect.poll(() => searchFolder(managerData, "busyx").join(), POLL).not.toContain("transcript");
  writeFileSync(release, "");
  expect(await erasing).toMatchObject({ code: 5, kinds: ["session-files"] });
  expect(await space.agents.get("slow")).toMatchObject({ turns: 1 });
  expect([...searchFolder(managerData, "busyx"), ...(await searchStreams(space, "busyx"))]).toEqual([]);
});

test("a failed run is erased with its fork and its agent", async () => {
  await space.json("actor", "grant", "starter", "--capability", "run,spawn");
  const runs = runsOf(await space.openSession(signedIn({ actor: "starter", state: space.state })));
  const source = `
    const agent = await spawn("helper");
    await turn(agent, { name: "work", prompt: cotal.input });
    throw new Error(cotal.input);`;
  const { runId } = await runs.start({ source, input: "failedx-text" });
  await expect.poll(async () => (await runs.get(runId)).state, POLL).toBe("failed");
  await runs.fork(runId, { step: "work" });
  expect(searchFolder(managerData, "failedx")).not.toEqual([]);
  expect(await runErase(space, "--caller", "starter")).toMatchObject({ code: 5, removed: { runs: 2 } });
  expect([...searchFolder(managerData, "failedx"), ...(await searchStreams(space, "failedx"))]).toEqual([]);
});

test("an agent on standby is erased without being started", async () => {
  await space.agents.spawn({ persona: "helper", name: "resting" });
  const id = await ask("resting", "restingx-text");
  await space.session.call("manager", "standby", { agent: { name: "resting" } });
  await expect.poll(async () => (await space.agents.get("resting")).runnerPid, POLL).toBeUndefined();
  expect(searchFolder(managerData, "restingx")).not.toEqual([]);
  expect((await runErase(space, id)).kinds).toEqual(["session-files"]);
  expect(searchFolder(managerData, "restingx")).toEqual([]);
  expect((await space.agents.get("resting")).runnerPid).toBeUndefined();
});

test("no capability allows a member to erase", async () => {
  await space.json("actor", "grant", "boss", "--capability", "admin,run,spawn,approve");
  const boss = await space.openSession(signedIn({ actor: "boss", state: space.state }));
  const calls = [
    [contract.REQUEST_ERASURE_CLUSTER, { target: { caller: "boss" } }],
    [contract.RUN_ERASURE_CLUSTER, { step: "stop", caller: boss.me.id }],
    [contract.AGENT_ERASURE_CLUSTER, { requests: [], senders: [] }],
    [contract.APPROVAL_ERASURE_CLUSTER, { tokens: [] }],
  ] as const;
  for (const [cluster, args] of calls) {
    const { endpoint, commands } = cluster;
    addBuiltinEndpoint(endpoint, cluster);
    await expect(boss.call(endpoint, commands[0].name, args)).rejects.toMatchObject({ code: "permission-denied" });
    await expect(space.call(commands[0].name, args, { endpoint })).resolves.toBeDefined();
  }
});

test("an erasure is unfinished while a manager is offline, and a repeat finishes it", async () => {
  const personas = join(space.root, "other-personas");
  mkdirSync(personas);
  writeFileSync(join(personas, "far.md"), personaText("agent: scripted"));
  const start = () => space.startManager("other", { COTAL_MANAGER_PERSONAS: personas });
  const manager = start();
  await manager.ready;
  await space.agents.spawn({ persona: "far", name: "far" });
  const id = await ask("far", "farx-text");
  await manager.stop();

  const { code, out } = await space.run("task", "erase", id, "--yes");
  expect({ code, out }).toEqual({ code: 3, out: expect.stringContaining("The erasure is not finished") });
  expect(searchFolder(join(space.root, "other"), "farx")).not.toEqual([]);
  await start().ready;
  expect(await runErase(space, id)).toMatchObject({ code: 5, state: "copies-remain" });
  expect(searchFolder(join(space.root, "other"), "farx")).toEqual([]);
});

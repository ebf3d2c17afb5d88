/** What a manager does when an agent's quota ends or it stalls. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { readIfThere } from "../../shared/core/files.ts";
import { identify } from "../../shared/daemon/process/process-identity.ts";
import type { Agents } from "../../exports/source/agents.ts";
import { type ManagedSpace, collect, sigkill, startManagedSpace, untilAgent } from "../support/spaces/managed-space.ts";
import { killManager } from "./support/manager-scenarios.ts";

const POLL = { timeout: 60_000, interval: 100 };

let space: ManagedSpace;
let agents: Agents;
/** The file in which a stand-in for `caffeinate` records its process ids. */
let inhibitors: string;

beforeAll(async () => {
  const programs = mkdtempSync(join(tmpdir(), "cotal-programs-"));
  inhibitors = join(programs, "pids");
  // Like the real one, it runs the command after its option.
  writeFileSync(join(programs, "caffeinate"), `#!/bin/sh\necho $$ >> ${inhibitors}\nshift\nexec "$@"\n`, {
    mode: 0o755,
  });
  space = await startManagedSpace({ PATH: `${programs}:${process.env["PATH"]}` });
  ({ agents } = space);
});
afterAll(async () => {
  await space.stop();
  rmSync(dirname(inhibitors), { recursive: true });
});

const quotaFile = (name: string) => join(space.workspace, name);
const endQuota = (name: string) => writeFileSync(quotaFile(name), "You've hit your usage limit");

const promptsOf = (name: string) => readFileSync(`${quotaFile(name)}.prompts`, "utf8").split("\n").length - 1;

function writePersona(name: string, fallback: string, ...flags: string[]): void {
  writePersonaWith(name, `fallback: ${fallback}`, ...flags);
}

function writePersonaWith(name: string, field: string, ...flags: string[]): void {
  const command = [
    process.execPath,
    join(import.meta.dirname, "../support/agents/quota-agent.mjs"),
    quotaFile(name),
    ...flags,
  ];
  space.writePersona(name, `command: ${JSON.stringify(command)}`, "permissions: allow", field);
}

test("a turn and the inbox pass to the first fallback that starts, which outlasts the runner and the manager", async () => {
  writePersona("first", "broken");
  writePersona("broken", "second", "--broken");
  writePersona("second", "first");
  const agent = await agents.spawn({ persona: "first" });
  await agents.turn({ agent, prompt: "Remember KIWI" });
  endQuota("first");
  const turn = agents.turn({ agent, prompt: "Finish the work" });
  await space.session.dm("first", "Also this");

  const { status, note, usage } = await turn;
  expect([status, usage.cost.amount >= 0.25]).toEqual(["done", true]);
  expect(note).toMatch(/^second read: [^]*"text":"Finish the work"}$/);
  await space.untilReceived('"text":"Also this"');
  const answers = [note, ...space.items.map(({ text }) => text)].join("\n");
  expect(answers).toMatch(
    /at most 64000 characters[^]*Remember KIWI[^]*\n{"kind":"text","text":"first has done half of \\u0040it"}/,
  );
  const switched = await untilAgent(agents, "first", {
    state: "idle",
    fallback: "second",
    uid: agent.uid,
    restarts: 0,
  });
  expect(switched.detail).toContain("it continues with its fallback second, because the quota of first ended");
  expect((await collect(agents.logs("first", { limit: 100 }))).map(({ text }) => text)).toContain(
    "Continuing with second, because the last program's quota ended",
  );
  expect(await space.metrics("manager")).toMatch(/agent_fallbacks_total{space="main"} 1/);

  sigkill(switched.runnerPid);
  await killManager(space);
  expect((await agents.turn({ agent, prompt: "Again" })).note).toMatch(/^second read/);

  // The cycle does not return to a persona whose quota has just ended.
  endQuota("second");
  const held = agents.turn({ agent, prompt: "Once more" });
  await untilAgent(agents, "first", { state: "paused", fallback: "second" });
  rmSync(quotaFile("first"));
  await agents.control("first", "restart-fresh");
  expect((await held).note).toMatch(/^first read/);
  await untilAgent(agents, "first", { state: "idle", fallback: undefined });
  await agents.despawn(agent);
});

test("an agent whose only fallback cannot start pauses with its own program, and says why", async () => {
  writePersona("alone", "unsigned");
  writePersona("unsigned", "nobody", "--broken");
  expect((await space.run("persona", "list")).err).toContain("alone: its fallback nobody cannot be used: no persona");
  endQuota("alone");
  const agent = await agents.spawn({ persona: "alone" });
  expect(agent.detail).toContain("its fallback nobody cannot be used");
  const turn = agents.turn({ agent, prompt: "Work" });
  await expect
    .poll(() => agents.get("alone"), POLL)
    .toMatchObject({
      state: "paused",
      detail: expect.stringMatching(/provider error.*unsigned could not start.*Authentication/),
    });
  rmSync(quotaFile("alone"));
  await agents.control("alone", "resume");
  // Both attempts with an ended quota count, though they were made by different runners.
  const { note, usage } = await turn;
  expect([note.slice(0, 10), usage.cost.amount >= 0.75]).toEqual(["alone read", true]);
});

test("agents wait for a usage limit's reset without requests, keep the machine awake, and offer another program", async () => {
  writePersonaWith("limited", "offerFallback: other");
  writePersonaWith("other", "description: Has no limit");
  writeFileSync(quotaFile("limited"), "Your quota will reset after 2h.");
  const first = await agents.spawn({ persona: "limited" });
  const firstTurn = agents.turn({ agent: first, prompt: "Work" });
  const { usageLimit, detail } = await untilAgent(agents, first.name, { state: "paused" });
  expect((usageLimit.resetsAt - Date.now()) / 3_600_000).toBeCloseTo(2, 0);
  expect(detail).toMatch(/^usage limit reached; resets \w+ \d+, \d\d:\d\d/);

  // A later agent of the same account learns it from the manager.
  const second = await agents.spawn({ persona: "limited" });
  const secondTurn = agents.turn({ agent: second, prompt: "Work" });
  await expect.poll(() => agents.get(second.name), POLL).toMatchObject({ state: "paused", usageLimit });

  const running = () => (readIfThere(inhibitors) ?? "").split("\n").filter((pid) => pid && identify(Number(pid)));
  await expect.poll(running, POLL).toHaveLength(1);
  const [inhibitor] = running();
  await killManager(space);
  await expect.poll(running, POLL).not.toContain(inhibitor);

  const approvals = approvalsOf(space.session);
  await expect.poll(() => approvals.list(), POLL).toHaveLength(2);
  const offer = (await approvals.list()).find(({ approval }) => approval.source === `agent ${first.name}`);
  expect(offer.approval.prompt).toMatch(/usage limit reached; resets .*Continue with other\?/);
  await approvals.approve(offer);
  expect((await firstTurn).note).toMatch(/^other read/);
  expect(promptsOf("limited")).toBe(1);

  // Resuming tries at once, and the agent then continues by itself at the new time.
  writeFileSync(quotaFile("limited"), "Your quota will reset after 3s.");
  await agents.control(second.name, "resume");
  await expect.poll(() => promptsOf("limited"), POLL).toBeGreaterThan(1);
  rmSync(quotaFile("limited"));
  expect((await secondTurn).note).toMatch(/^limited read/);
  await expect.poll(() => approvals.list(), POLL).toEqual([]);
  expect((await untilAgent(agents, second.name, { state: "idle" })).usageLimit).toBeUndefined();
  await Promise.all([first, second].map((agent) => agents.despawn(agent)));
});

test("a stall is shown in listings and counted", async () => {
  space.writePersona("sleeper", "agent: scripted", "stallTimeout: 200ms");
  const agent = await agents.spawn({ persona: "sleeper" });
  await expect(agents.turn({ agent, prompt: "work 600" })).rejects.toThrow("200ms of silence");
  await expect.poll(async () => (await agents.get("sleeper")).detail, POLL).toMatch(/gave up.*stallTimeout/);
  await expect.poll(() => space.metrics("manager"), POLL).toMatch(/agent_stalls_total{space="main"} 3/);
});

test("team check reports a missing fallback, and team up finds one that is in the team", async () => {
  const file = join(space.workspace, "team.yaml");
  const write = (fallback: string) =>
    writeFileSync(
      file,
      `apiVersion: cotal/v1\nkind: Mesh\nagents:\n  lead: {agent: scripted, fallback: ${fallback}}\n  spare: {agent: scripted}\n`,
    );
  const warnings = async (...command: string[]) => (await space.run("team", ...command, file)).err;
  write("spair");
  expect(await warnings("check")).toContain("lead: its fallback spair cannot be used");
  expect(await warnings("up", "--dry-run")).toContain("lead: its fallback spair cannot be used");
  write("spare");
  expect((await warnings("check")) + (await warnings("up", "--dry-run"))).not.toContain("fallback");
});

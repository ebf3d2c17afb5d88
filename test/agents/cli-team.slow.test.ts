/** `cotal init` and `cotal team`, with a real manager and the scripted agent. */
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { resolveTarget } from "../../cli/core/connection/target.ts";
import { operatorCredentials, withClient } from "../../cli/core/connection/operator.ts";
import { withDaemon } from "../../cli/spaces/doctor/silent-daemons.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { MAX_RESULT_BYTES } from "../../shared/mcp/format.ts";
import { cli, matching, withDaemons } from "../support/programs/cli.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { type LocalSpace, localSpaceAt, startLocalSpace } from "../support/spaces/local-space.ts";

const folder = mkdtempSync(join(tmpdir(), "cotal-team-"));
const file = join(folder, "cotal.yaml");
let space: LocalSpace;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("manager"));
});
afterAll(async () => {
  await space.stop();
  rmSync(folder, { recursive: true });
});

const init = async (directory: string) => (await cli(["init", directory, "--json"], { env: { PATH: folder } })).items();
const byName = async (field: string, ...args: string[]) =>
  Object.fromEntries((await space.json(...args)).map((item) => [String(item["name"]), item[field]]));
const team = (...args: string[]) => byName("action", "team", ...args, file);

test("init uses an agent on PATH, or else the scripted one, and keeps existing files", async () => {
  expect(await init(folder)).toMatchObject([{ agent: "scripted", kept: [] }]);
  writeFileSync(join(folder, "qwen"), "", { mode: 0o755 });
  expect(await init(join(folder, "other"))).toMatchObject([{ agent: "qwen" }]);
  expect(await init(folder)).toMatchObject([{ created: [] }]);
  expect(await byName("agent", "team", "check", file)).toEqual({ coder: "scripted", reviewer: "scripted" });
});

test("team up starts the agents in the team's folder, and repeating it changes nothing", async () => {
  expect(await team("up")).toEqual({ coder: "start", reviewer: "start" });
  const pids = await byName("pid", "ps");
  expect(readlinkSync(`/proc/${String(pids["coder"])}/cwd`)).toBe(folder);
  expect(await team("up")).toEqual({ coder: "keep", reviewer: "keep" });
  expect(await byName("pid", "ps")).toEqual(pids);
});

test("the starter team answers a request with a result, and a plain one, under an agent's name", async () => {
  expect(await space.json("ask", "reviewer", "Ready?", "--wait")).toContainEqual(
    expect.objectContaining({ state: "answered", text: expect.stringContaining("I am reviewer") }),
  );
  await space.json("ask", "coder", "Ready too?", "--plain");
  await expect.poll(async () => (await space.run("logs", "coder")).out).toContain('You said: "Ready too?"');
});

test("init --demo starts a lead that answers from its two peers, and fails if one gives no answer", async () => {
  const demo = join(folder, "demo");
  expect(await space.run("init", "--demo", folder)).toMatchObject({
    code: 1,
    err: expect.stringContaining("already describes"),
  });
  await space.json("init", "--demo", demo);
  onTestFinished(async () => {
    await space.json("team", "down", join(demo, "cotal.yaml"));
  });
  const ask = () => space.run("ask", "lead", "Where is order 17?", "--wait");
  expect(await ask()).toMatchObject({
    code: 0,
    out: "[scripted] orders says: Order 17 was shipped on Monday.\npolicy says: Deliveries take three days.\n",
    err: "",
  });
  expect(await space.json("init", "--demo", demo)).toContainEqual(expect.objectContaining({ created: [] }));
  expect(await space.run("ask", "lead", "ask policy How long?", "--wait")).toMatchObject({
    code: 0,
    out: "[scripted] policy says: Deliveries take three days.\n",
  });
  const stranger = await space.run("ask", "lead", "ask coder How long?", "--wait");
  expect([stranger.code, stranger.out + stranger.err]).toEqual([1, matching(/my peers are orders, policy/)]);
  const hyphenated = await space.run("ask", "lead", "ask help-desk How long?", "--wait");
  expect([hyphenated.code, hyphenated.out + hyphenated.err]).toEqual([1, matching(/I cannot ask help-desk/)]);

  await space.json("agent", "pause", "policy");
  const asking = ask();
  const openChild = async () =>
    (await space.json("task", "list", "--role", "policy")).find(({ state }) => state === "waiting");
  await expect.poll(openChild).toBeDefined();
  await space.json("task", "cancel", (await openChild()).id);
  const { code, out, err } = await asking;
  expect([code, out + err]).toEqual([1, expect.stringContaining("policy has ended as cancelled")]);
});

test("the scripted agent asks a declared peer whose name has a hyphen", async () => {
  const file = join(folder, "hyphen.yaml");
  const agents = {
    reception: { role: "reception", peers: ["help-desk"] },
    helper: { role: "help-desk", instructions: 'Answer each request with "Restart it."' },
  };
  writeFileSync(file, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", agent: "scripted", agents }));
  await space.json("team", "up", file);
  onTestFinished(async () => {
    await space.json("team", "down", file);
  });
  expect(await space.run("ask", "reception", "ask help-desk What now?", "--wait")).toMatchObject({
    code: 0,
    out: "[scripted] help-desk says: Restart it.\n",
  });
});

test("a test request that fails for lack of a peer names that peer", async () => {
  const lonely = join(folder, "no-peer.yaml");
  const front = { role: "front", peers: { absent: "Nobody" }, instructions: "Ask the roles absent about each request" };
  const fields = { agent: "scripted", agents: { front }, roles: { front: { testRequest: "hello" } } };
  writeFileSync(lonely, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", ...fields }));
  expect(await space.run("team", "up", lonely)).toMatchObject({
    code: 1,
    err: matching(/test request to front.* ended as failed: .*I got no answer from absent/),
  });
});

test("the demo's lead passes on all of an answer that is longer than one tool result", async () => {
  const edited = join(folder, "long-answer.yaml");
  const answer = Array.from({ length: 1200 }, (_, day) => `Día ${day} costs 5 €.`).join(" ");
  expect(Buffer.byteLength(answer)).toBeGreaterThan(MAX_RESULT_BYTES);
  writeFileSync(
    edited,
    readFileSync("examples/demo/cotal.yaml", "utf8").replace("Deliveries take three days.", answer),
  );
  await space.json("team", "up", edited);
  onTestFinished(async () => {
    await space.json("team", "down", edited);
  });
  expect(await space.run("ask", "lead", "What does it cost?", "--wait")).toMatchObject({
    code: 0,
    out: `[scripted] orders says: Order 17 was shipped on Monday.\npolicy says: ${answer}\n`,
  });
});

test("another team cannot take the names", async () => {
  expect((await space.run("team", "up", "-f", join(folder, "other", "cotal.yaml"))).err).toContain("already running");
});

test("a changed agent is replaced and a removed one is stopped", async () => {
  appendFileSync(join(folder, ".cotal/agents/coder.md"), "Be brief.\n");
  writeFileSync(file, readFileSync(file, "utf8").replaceAll(/ {2}reviewer:.*|, reviewer/g, ""));
  expect(await team("up", "--dry-run")).toEqual({ coder: "replace", reviewer: "stop" });
  expect(await team("up")).toEqual({ coder: "replace", reviewer: "stop" });
  expect(await team("down")).toEqual({ coder: "stop" });
  expect(await space.json("ps")).toEqual([]);
});

test("team up applies a file's default preset and channel settings, and keeps the other settings", async () => {
  const ported = join(folder, "ported.yaml");
  const channels = "channels:\n  notes: {description: Meeting notes, subscribe: [scribe]}";
  const body = `agent: scripted\ndefaults: {replay: false}\nagents:\n  scribe: {instructions: Take notes.}\n${channels}`;
  writeFileSync(ported, `apiVersion: cotal/v1\nkind: Mesh\n${body}\n`);
  const config = async () => (await space.json("channels")).find(({ channel }) => channel === "notes")?.["config"];
  await space.json("channel", "set", "notes", "--window", "2h");
  expect(await space.json("team", "up", "--dry-run", ported)).toMatchObject([
    { kind: "team-channel", channel: "notes", applied: false },
    { name: "scribe", action: "start" },
  ]);
  expect(await config()).toEqual({ replayWindow: "2h" });
  await space.json("team", "up", ported);
  expect(await config()).toEqual({ replayWindow: "2h", replay: false, description: "Meeting notes" });
  expect(await space.json("team", "up", ported)).toMatchObject([{ name: "scribe", action: "keep" }]);
  await space.json("team", "down", ported);
});

test("doctor repeats a check that is unavailable because a launched daemon has not registered yet", async () => {
  const target = resolveTarget({ state: space.state, server: space.url, space: "main" });
  let attempts = 0;
  const check = async () => {
    attempts += 1;
    if (attempts === 1) throw notExecuted(ErrorCode.Unavailable, "the manager has not registered", "wait");
    return "checked";
  };
  const result = await withClient(target, operatorCredentials(target), (client) =>
    withDaemon(target, client, "manager", check),
  );
  expect([result, attempts]).toEqual(["checked", 2]);
});

test("doctor checks the personas although the manager has only just been started", async () => {
  const personas = join(folder, "fresh");
  mkdirSync(personas);
  writeFileSync(join(personas, "lost.md"), "---\ncommand: [no-such-agent]\n---\n");
  const state = join(folder, "state");
  const fresh = localSpaceAt(state, await freePort());
  onTestFinished(() => fresh.run("down"));
  await cli([
    "up",
    "--detach",
    "--state",
    state,
    "--port",
    `${fresh.port}`,
    "--personas",
    personas,
    withDaemons("manager"),
  ]);
  expect((await cli(["doctor", "--state", state])).out).toMatch(/error personas: lost: .*no-such-agent was not found/);
});

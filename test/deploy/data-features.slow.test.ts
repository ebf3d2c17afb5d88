/** A rollback finds the stored data that 0.6.0 cannot use, for as long as it is in use. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { findUses } from "../../cli/deployment/release/check-data.ts";
import { DATA_FEATURES } from "../../cli/deployment/release/data-features.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { inboxKey, positionKey } from "../../shared/identity/rows/inboxes.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../shared/sdk/agents/agents.ts";
import { type Session, connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { pack } from "../../shared/workflows/language/syntax/bundle.ts";
import { setInboxReplicas } from "../support/identity/inboxes.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { personaText } from "../support/spaces/managed-space.ts";
import { clientOf, issueToken, messageOf, startListener } from "../a2a/support.ts";

let space: LocalSpace;
let owner: Session;
const server = () => `127.0.0.1:${space.port}`;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("manager", "workflow"));
  owner = await connect({ servers: [server()], credentials: signedIn({ actor: "cli", state: space.state }) });
});

afterAll(async () => {
  await owner.close();
  await space.stop();
});

const uses = () =>
  findUses(
    { state: space.state, operatorState: space.state, server: server(), space: "main" },
    Object.keys(DATA_FEATURES),
  );

/** Returns what a successful command prints on its standard error. */
async function notesOf(...args: string[]): Promise<string> {
  const ran = await space.run(...args);
  expect(ran).toMatchObject({ code: 0 });
  return ran.err;
}

function fileWith(name: string, text: string): string {
  writeFileSync(join(space.root, name), text);
  return join(space.root, name);
}

test("a large program counts until its run has ended and its schedule is deleted", async () => {
  const runs = runsOf(owner);
  const waiting = 'await checkpoint("go", "Continue?", { timeout: "1d" });';
  const builtIn = { file: "node_modules/cotal/large.ts", aliases: [], source: `// ${"x".repeat(256 * 1024)}` };
  const source = pack(waiting, [builtIn]);
  await runs.start({ source: waiting });
  const { runId } = await runs.start({ source });
  await runs.setSchedule({ schedule: "yearly", cron: "0 0 29 2 *", source });

  expect(await uses()).toEqual([expect.stringContaining(`run ${runId}`), expect.stringContaining("schedule yearly")]);

  await runs.cancel(runId);
  await runs.deleteSchedule("yearly");
  await expect.poll(uses).toEqual([]);
});

test("inboxes count while they are set to one replica", async () => {
  const store = await space.store();
  await setInboxReplicas(store, 1);
  expect(await uses()).toEqual([expect.stringContaining("cotal space inboxes --replicas 3")]);
  await setInboxReplicas(store, 3);
  expect(await uses()).toEqual([]);
});

test("a consumer counts until it has its replicas back, unless its inbox sleeps", async () => {
  const records = bucketOf({ store: await space.store(), space: "main" }, "records");
  const reader = { principal: { owner: owner.me.principal.owner, actor: "reader" }, uid: "r".repeat(26) };
  const position = { v: 1, next: 1, startSeq: 1, createdAt: 0, readAt: Date.now() };
  const save = (isSingle) => records.update(positionKey(reader, "dm"), () => ({ ...position, isSingle }));
  const setIdle = (isIdle) =>
    records.update(inboxKey(reader.uid), () => ({ v: 1, state: "awake", usableUntil: 1, isIdle }));
  await save(true);
  await setIdle(false);
  expect(await uses()).toEqual([expect.stringContaining("still have one replica (1)")]);
  await setIdle(true);
  expect(await uses()).toEqual([]);
  await setIdle(false);
  await save(false);
  expect(await uses()).toEqual([]);
});

test("a persona counts only while it keeps its conversations apart", async () => {
  const define = (value: string) =>
    agentsOf(owner).definePersona("helper", personaText("agent: scripted", `conversations: ${value}`));
  await define("per-thread");
  expect(await uses()).toEqual([expect.stringContaining("persona helper")]);
  await agentsOf(owner).definePersona("helper", personaText("agent: a2a", "url: http://triage:9000"));
  expect(await uses()).toEqual([expect.stringContaining("agent: a2a")]);
  await define("shared");
  expect(await uses()).toEqual([]);
});

test("a request, and a run that will send one, count until they have ended", async () => {
  const request = await owner.request({ role: "helper" }, "hello");
  const source = `await checkpoint("go", "Continue?", { timeout: "1d" });
await cotal.request({ role: "helper" }, "hello", { name: "ask" });`;
  const { runId } = await runsOf(owner).start({ source });

  expect(await uses()).toEqual([expect.stringContaining(request.id), expect.stringContaining(runId)]);

  await request.cancel();
  await runsOf(owner).cancel(runId);
  await expect.poll(uses).toEqual([]);
});

test("a run with countUsage also prevents a rollback to a release that has requests", async () => {
  const source = `await checkpoint("go", "Continue?", { timeout: "1d" });
await cotal.request({ role: "helper" }, "hello", { name: "ask", countUsage: true });`;
  const { runId } = await runsOf(owner).start({ source });

  expect(await uses()).toContainEqual(expect.stringContaining(`${runId} mentions the option countUsage`));

  await runsOf(owner).cancel(runId);
  await expect.poll(uses).toEqual([]);
});

test("a trigger counts only if its workflow sends a request", async () => {
  const set = (source: string) =>
    notesOf("run", "trigger", "set", fileWith("triage.js", source), "--event", "issues.opened", "--sender", "alice");

  await set('await cotal.request({ role: "helper" }, "hello", { name: "ask" });');
  expect(await uses()).toEqual([expect.stringContaining("trigger triage")]);

  await set("cotal.output(1);");
  expect(await uses()).toEqual([]);
});

test("an A2A publication counts until it is removed, and its task until the run has ended", async () => {
  const workflow = fileWith("refund.js", 'await checkpoint("go", "Continue?", { timeout: "1d" });');
  const token = await issueToken(space, "shop", "--capability", "run,approve");
  const publish = () => notesOf("agent", "publish", "refunds", "--workflow", workflow, "--caller", "shop");
  expect(await publish()).not.toContain("0.6.0");
  expect(await uses()).toEqual([expect.stringContaining("refunds is published")]);
  const listener = await startListener(space.state);
  onTestFinished(async () => void (await listener.kill()));
  await clientOf(`${listener.url}/refunds`, token).send(messageOf("17"), { returnImmediately: true });

  await space.json("agent", "unpublish", "refunds");

  const { runId } = (await runsOf(owner).list()).runs.find(({ name }) => name === "refund.js")!;
  expect(await uses()).toEqual([expect.stringContaining(`${runId} is an A2A task of refunds`)]);
  await runsOf(owner).cancel(runId);
  await expect.poll(uses).toEqual([]);
});

test("a publication with MCP counts as that too, until it is published without", async () => {
  const publish = (...options: string[]) =>
    notesOf("agent", "publish", "desk", "--role", "triage", "--caller", "shop", ...options);
  await publish("--mcp");
  expect(await uses()).toContainEqual(expect.stringContaining("desk is published over MCP"));
  await publish();
  expect(await uses()).toEqual([expect.stringContaining("desk is published in the space")]);
  await space.json("agent", "unpublish", "desk");
});

test("a request counts only if its result is recorded, and sending one does not warn about an earlier release", async () => {
  await notesOf("ask", "helper", "hello");
  expect(await uses()).toEqual([]);
  expect(await notesOf("ask", "helper", "hello", "--thread", "one")).not.toContain("0.6.0");
  expect(await uses()).toEqual([expect.stringContaining("is open")]);
});

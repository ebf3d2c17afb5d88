/** Several callers of one team, in a whole local space: team files, revocation, A2A callers, workflows and backups. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { clientOf, issueToken, messageOf } from "../a2a/support.ts";
import { THREAD_AGENT, promptsIn } from "../support/agents/thread-agent.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

const POLL = { timeout: 60_000 };
let space: LocalSpace;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("manager", "workflow", "a2a"));
});
afterAll(() => space.stop());

const signIn = (actor: string, role?: string) =>
  space.sessions.own({ credentials: signedIn({ actor, state: space.state }), ...(role && { role }) });

function write(name: string, text: string): string {
  writeFileSync(join(space.root, name), text);
  return join(space.root, name);
}

function teamFile(role: string, roles: string, fields = ""): { file: string; cwd: string } {
  const cwd = join(space.root, role);
  mkdirSync(cwd, { recursive: true });
  const agent = `{ agent: acp, command: ${JSON.stringify(THREAD_AGENT)}, role: ${role}, cwd: ${cwd}${fields} }`;
  return {
    cwd,
    file: write(`${role}.yaml`, `apiVersion: cotal/v1\nkind: Mesh\nagents:\n  ${role}_agent: ${agent}\n${roles}`),
  };
}

test("team up sets a role's limits without renaming its agent, and removes those that the file no longer has", async () => {
  const { file } = teamFile("billing", "roles:\n  billing: { perCaller: { maxOpenRequests: 7 } }\n");
  const limits = () => space.json("task", "limits", "billing");

  expect((await space.run("team", "up", file, "--dry-run")).out).toContain(
    "Would limit each caller of the role billing",
  );
  expect(await limits()).toEqual([]);
  expect((await space.run("team", "up", file)).out).toContain("to 7 open requests, 100 requests an hour and 256 MiB");
  expect(await space.json("ps")).toMatchObject([{ name: "billing_agent" }]);
  expect((await space.run("team", "up", file)).out).not.toContain("Limited");
  await space.json("task", "limits", "billing", "--max-file-mib", "3");
  expect(await limits()).toMatchObject([{ perCaller: { maxOpenRequests: 7, maxRequestsPerHour: 100, maxFileMiB: 3 } }]);

  teamFile("billing", "");
  expect((await space.run("team", "up", file)).out).toContain("Removed the limits of the role billing");
  expect(await limits()).toEqual([]);
  await space.json("team", "down", file);
});

test.each([
  ["in order", "plain", ""],
  ["in turn", "fair", "roles:\n  fair:\n    perCaller:\n"],
])("revoking a caller cancels its requests to a role that serves %s, so they use no turns", async (_, role, roles) => {
  const { file, cwd } = teamFile(role, roles, ", maxTurnsPerHour: 3");
  await space.json("team", "up", file);
  onTestFinished(async () => {
    await space.json("team", "down", file);
  });
  const [flooder, other] = [await signIn(`${role}_flooder`), await signIn(`${role}_other`)];
  await flooder.request({ role }, "hold forever");
  await expect.poll(() => promptsIn(cwd).length, POLL).toBe(1);
  for (let n = 0; n < 20; n += 1) await flooder.request({ role }, `flood ${n}`);
  const request = await other.request({ role }, "other");

  await space.json("actor", "revoke", `${role}_flooder`);

  expect(await request.result()).toMatchObject({ state: "answered" });
  expect(promptsIn(cwd).map(({ text }) => text)).toEqual(["hold forever", "other"]);
});

test("an A2A caller at its limit is told so, and a workflow waits until there is room", async () => {
  await space.json("task", "limits", "desk", "--max-open-requests", "1");
  await space.json("actor", "grant", "clerk", "--role", "desk");
  const token = await issueToken(space, "shop", "--a2a-only");
  const [{ url }] = await space.json("agent", "publish", "desk", "--role", "desk", "--caller", "shop");
  const send = () => clientOf(url, token).send(messageOf("hello"), { returnImmediately: true });
  const program = `const ask = (text) => () => cotal.request({ role: "desk" }, text, { name: "ask" });
const { a, b, c } = await parallel({ a: ask("a"), b: ask("b"), c: ask("c") }, { name: "all" });
cotal.output([a.text, b.text, c.text].join());`;

  expect(await send()).toMatchObject({ status: { state: "TASK_STATE_SUBMITTED" } });
  expect(await send()).toMatchObject({ message: expect.stringContaining("allows each caller 1") });
  const run = space.run("run", "start", write("three.js", program));
  (await signIn("clerk", "desk")).onRequest(({ text }) => `re ${text}`);

  expect(await run).toMatchObject({ code: 0, out: expect.stringContaining("re a,re b,re c") });
});

test("the runs of one caller share its turn, and their requests are cancelled when it is revoked", async () => {
  await space.json("task", "limits", "tickets", "--max-open-requests", "100");
  await space.json("actor", "grant", "worker", "--role", "tickets");
  for (const actor of ["busy", "calm"]) await space.json("actor", "grant", actor, "--capability", "run");
  const [busy, calm] = [runsOf(await signIn("busy")), runsOf(await signIn("calm"))];
  const source = (text: string) => `await cotal.request({ role: "tickets" }, "${text}", { name: "ask" });`;
  const waiting = async () => (await space.json("task", "list", "--role", "tickets", "--status", "waiting")).length;
  for (let n = 0; n < 8; n += 1) await busy.start({ source: source("busy"), name: "busy" });
  await expect.poll(waiting, POLL).toBe(8);
  await calm.start({ source: source("calm"), name: "calm" });
  await expect.poll(waiting, POLL).toBe(9);

  const started: string[] = [];
  (await signIn("worker", "tickets")).onRequest(async ({ text }) => {
    started.push(text);
    if (text === "calm") await space.json("actor", "revoke", "busy");
    return "done";
  });

  await expect.poll(waiting, POLL).toBe(0);
  expect(started).toEqual(["busy", "busy", "calm"]);
});

test("a backup keeps the limits", async () => {
  await space.json("task", "limits", "saved", "--max-requests-per-hour", "9");
  const restored = await createLocalSpace();
  onTestFinished(() => restored.stop());
  await space.json("backup", "main", join(space.root, "backup"));
  await restored.json("restore", join(space.root, "backup"), "--port", String(restored.port));
  await restored.up();
  expect(await restored.json("task", "limits", "saved")).toMatchObject([{ perCaller: { maxRequestsPerHour: 9 } }]);
});

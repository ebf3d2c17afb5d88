/** A space as an A2A server. */
import { randomBytes } from "node:crypto";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TaskState } from "@a2a-js/sdk";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import { writeLogin } from "../../shared/local/sign-in/login-file.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { type Item, withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { type Agent, clientOf, issueFullToken, issueToken, messageOf, startAgent, startListener } from "./support.ts";

const NOT_FOUND = { code: -32001 };
const UNSUPPORTED = { code: -32004 };
const INVALID = { code: -32602 };
const AT_ONCE = { returnImmediately: true };
const inState = (state: string) => ({ status: { state: `TASK_STATE_${state}` } });
const answered = (part: object) => ({ ...inState("COMPLETED"), artifacts: [{ parts: [part] }] });

let space: LocalSpace;
let agent: Agent;
let url: string;
let token: string;
let shop: ReturnType<typeof clientOf>;

const publish = (name: string, ...flags: string[]) =>
  space.json("agent", "publish", name, "--full-secrets", "--caller", "shop,other,brief", "--rate", "10000", ...flags);

async function publishWorkflow(name: string, source: string, ...flags: string[]) {
  writeFileSync(join(space.root, `${name}.js`), source);
  await publish(name, "--workflow", join(space.root, `${name}.js`), ...flags);
  return clientOf(`${url}/${name}`, token);
}

/** The triggers' listener, with a publication's file as version 0.7.0 wrote it. Its state directory has no credentials. */
async function startSecondListener(name: string) {
  const state = join(space.root, name);
  const callers = [token.split(".", 2).join(".")];
  const file = {
    name: "support",
    description: "",
    to: { role: "triage" },
    callers,
    callsPerMinute: 999,
    publishedAt: 1,
  };
  writePrivate(join(state, "spaces/main/webhooks/publications/support"), JSON.stringify(file));
  cpSync(launcherPaths(space.state).exchangeFile("main"), launcherPaths(state).exchangeFile("main"));
  writeLogin({ state, space: "main" }, { v: 1, kind: "out" });
  return startListener(state, 0, "--server", `127.0.0.1:${space.port}`, "--space", "main");
}

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("workflow", "a2a"));
  // A listener without the operator's credential can check only a full secret.
  token = await issueFullToken(space, "shop", "--capability", "run,approve");
  const [published] = await publish("support", "--role", "triage");
  url = String(published.url).replace(/\/support$/, "");
  shop = clientOf(`${url}/support`, token);
  agent = await startAgent(space);
});
afterAll(() => space.stop());

test("only what is published is served, within each caller's rate limit", async () => {
  const direct = clientOf(`${url}/direct`, token);
  expect(await direct.httpStatus()).toBe(404);
  await publish("direct", "--agent", "helper", "--rate", "1");
  expect(await clientOf(`${url}/direct`, token.slice(0, -43) + "x".repeat(43)).httpStatus()).toBe(401);
  expect(await direct.send(messageOf("hello"))).toMatchObject(answered({ text: "hello;" }));
  expect(await direct.httpStatus()).toBe(429);
  expect(await clientOf(`${url}/direct`, await issueToken(space, "other")).httpStatus()).toBe(200);
  await space.json("agent", "unpublish", "direct");
  expect(await direct.httpStatus()).toBe(404);
});

test("a caller must be listed, and sees only its own tasks", async () => {
  expect(await clientOf(`${url}/support`, "").httpStatus()).toBe(401);
  expect(await clientOf(`${url}/support`, await issueToken(space, "unlisted")).httpStatus()).toBe(401);
  const other = clientOf(`${url}/support`, await issueToken(space, "other"));
  const { id, contextId } = await shop.send(messageOf("ask"));
  for (const method of ["GetTask", "CancelTask", "SubscribeToTask"])
    expect(await other.call(method, { id })).toMatchObject(NOT_FOUND);
  expect(await other.send(messageOf("17", { taskId: id }))).toMatchObject(NOT_FOUND);
  expect(await other.call("ListTasks", {})).toMatchObject({ tasks: [] });
  expect(await other.send(messageOf("mine", { contextId }))).toMatchObject(answered({ text: "mine;" }));
  expect(await shop.send(messageOf("17", { taskId: id }))).toMatchObject(answered({ text: "ask;17;" }));
});

test("revoking a caller ends its stream, and a later actor of that name has none of its tasks", async () => {
  const brief = clientOf(`${url}/support`, await issueToken(space, "brief"));
  const events = brief.stream(messageOf("hold-revoked"));
  const { id } = (await events.next()).value;
  await space.json("actor", "revoke", "brief");
  await expect(Array.fromAsync(events)).rejects.toThrow("SSE event contained an error");
  expect(await brief.httpStatus()).toBe(401);
  agent.release("hold-revoked");
  const later = clientOf(`${url}/support`, await issueToken(space, "brief"));
  expect(await later.call("GetTask", { id })).toMatchObject(NOT_FOUND);
});

test("a repeated message starts nothing at either listener, and one of two answers is accepted", async () => {
  const listener = await startSecondListener("repeats");
  const clients = [shop, clientOf(`${listener.url}/support`, token)];
  const message = messageOf("ask once");
  const tasks = await Promise.all([...clients, ...clients].map((client) => client.send(message)));
  const [{ id }] = tasks;
  for (const task of tasks) expect(task).toMatchObject({ id, ...inState("INPUT_REQUIRED") });
  expect(await shop.send({ ...message, parts: [{ text: "changed" }] })).toMatchObject(INVALID);

  const answer = messageOf("ask again", { taskId: id });
  for (const task of await Promise.all(clients.map((client) => client.send(answer))))
    expect(task.history).toHaveLength(3);
  expect(["ask once", "ask again", "changed"].map(agent.count)).toEqual([1, 1, 0]);
  const rivals = await Promise.all(clients.map((client) => client.send(messageOf("17", { taskId: id }))));
  expect(new Set(rivals.map(({ code, status }) => code ?? status.state))).toEqual(
    new Set([-32004, "TASK_STATE_COMPLETED"]),
  );
  await listener.kill();
});

test.each(["SIGKILL", "SIGTERM"] as const)("after %s, another listener streams the task to its end", async (signal) => {
  const listener = await startSecondListener(signal);
  const message = messageOf(`hold-${signal}`);
  const broken = clientOf(`${listener.url}/support`, token).stream(message);
  await broken.next();
  await listener.kill(signal);
  await expect(Array.fromAsync(broken)).rejects.toThrow(/terminated|interrupted/);

  const events = [];
  for await (const event of shop.stream(message)) {
    events.push(event);
    if (event.artifact !== undefined) agent.release(`hold-${signal}`);
  }
  expect(events.flatMap(({ artifact }) => artifact?.parts[0].content.value ?? [])).toEqual([
    "first ",
    "second",
    "first second",
  ]);
  expect(events.at(-1).status.state).toBe(TaskState.TASK_STATE_COMPLETED);
  expect(agent.count(`hold-${signal}`)).toBe(1);
});

test("a task can be cancelled while it works or asks, but not after it has failed", async () => {
  const tasks = [await shop.send(messageOf("hold"), AT_ONCE), await shop.send(messageOf("ask"))];
  await expect.poll(() => agent.count("hold")).toBe(1);
  for (const { id } of tasks) {
    expect(await shop.call("CancelTask", { id })).toMatchObject(inState("CANCELED"));
    expect(await shop.send(messageOf("late", { taskId: id }))).toMatchObject(UNSUPPORTED);
  }
  await expect.poll(() => agent.interrupted).toContain("hold");
  const { id, status } = await shop.send(messageOf("fail"));
  expect(status).toMatchObject({ state: "TASK_STATE_FAILED", message: { parts: [{ text: "out of stock" }] } });
  expect(await shop.call("CancelTask", { id })).toMatchObject({ code: -32002 });
});

test("data and files go both ways, and a large file needs the token", async () => {
  const large = randomBytes(600_000);
  const parts = [{ data: { order: 17 } }, { raw: "aGk=", filename: "a.txt" }, { raw: large.toString("base64") }];
  const [, data, small, linked] = (await shop.send(messageOf("", { parts }))).artifacts[0].parts;
  expect([data, small]).toMatchObject(parts.slice(0, 2));
  expect(large.equals(await (await fetch(linked.url, { headers: shop.headers })).bytes())).toBe(true);
  expect((await fetch(linked.url)).status).toBe(401);
  expect(await shop.send(messageOf("", { parts: [{ url: linked.url }] }))).toMatchObject({ code: -32005 });
});

test("half of a character becomes U+FFFD, and a large integer is refused", async () => {
  expect(JSON.stringify((await shop.send(messageOf("cut \ud83d"))).artifacts)).toContain("cut \ufffd");
  const withOrder = (order: unknown) => shop.send(messageOf("", { parts: [{ data: { order } }] }));
  const refused = await withOrder(JSON.rawJSON("1234567890123456789"));
  expect(refused).toMatchObject({ ...INVALID, message: expect.stringContaining("write it as a string") });
  expect(JSON.stringify((await withOrder("1234567890123456789")).artifacts)).toContain('"1234567890123456789"');
});

test("invalid messages are refused", async () => {
  const deep = JSON.parse("[".repeat(500) + "]".repeat(500));
  const invalidParts = [[], [{}], [{ data: deep }], [{ text: "x".repeat(300_000) }], [{ data: "\ud800" }]];
  for (const fields of [{ messageId: "" }, { role: "ROLE_AGENT" }, ...invalidParts.map((parts) => ({ parts }))])
    expect(await shop.send(messageOf("invalid", fields))).toMatchObject(INVALID);
  expect((await shop.send(messageOf("x".repeat(200_000)))).status.state).toBe("TASK_STATE_COMPLETED");
});

test("the version can be in the URL, and a method of another version names the header", async () => {
  const sendWith = (query: string, version: string) =>
    clientOf(`${url}/support${query}`, token, { "a2a-version": version }).send(messageOf("version"));
  for (const query of ["?A2A-Version=1.0", "?other=1&a2a-version=1.0.1"])
    expect((await sendWith(query, "")).status.state).toBe("TASK_STATE_COMPLETED");
  expect(await sendWith("?A2A-Version=2.0", "")).toMatchObject({ code: -32009 });
  expect(await sendWith("", "")).toEqual({
    code: -32601,
    message:
      "SendMessage is a method of A2A 1.0, but a call without a version is read as 0.3; send the header A2A-Version: 1.0",
  });
  expect((await sendWith("?A2A-Version=1.0", "0.3")).message).toContain("the call asks for 0.3");
  expect((await shop.call("tasks/get", { id: "none" })).message).toContain("send the header A2A-Version: 0.3");
  expect(agent.count("version")).toBe(2);
});

test("a listing has pages and filters, newest first", async () => {
  const contextId = "listed";
  const ids = [];
  for (const text of [...Array<string>(69).fill("x"), "ask"])
    ids.unshift((await shop.send(messageOf(text, { contextId }))).id);
  const first = await shop.call("ListTasks", { contextId });
  const second = await shop.call("ListTasks", { contextId, pageToken: first.nextPageToken });
  expect([...first.tasks, ...second.tasks].map(({ id }) => id)).toEqual(ids);
  expect(second).toMatchObject({ nextPageToken: "", totalSize: 70 });
  expect((await shop.call("ListTasks", { contextId, status: "TASK_STATE_INPUT_REQUIRED" })).tasks).toMatchObject([
    { id: ids[0] },
  ]);
});

test("a workflow asks the caller only the published checkpoints, and waits for a person at others", async () => {
  const source = `
    const first = await checkpoint("confirm", "Refund " + cotal.input + "?");
    const second = await checkpoint("confirm", "How?", { choices: ["Cash", "Card"] });
    const third = await checkpoint("approve", "Allow it?");
    cotal.output([first.value.approved, second.value.choice, third.value.approved]);`;
  const refunds = await publishWorkflow("refunds", source, "--checkpoint", "confirm");
  const start = messageOf("order 17");
  const { id: taskId, status, metadata } = await refunds.send(start);
  expect(status.message.parts[0].text).toBe("Refund order 17?");
  expect(await refunds.send(messageOf("not sure", { taskId }))).toMatchObject(INVALID);
  const no = messageOf("No", { taskId });
  for (const message of [no, no, start])
    expect((await refunds.send(message)).status.message.parts[0].text).toBe("How?");
  expect(await refunds.send(messageOf("", { taskId, parts: [{ data: { choice: "Gold" } }] }))).toMatchObject(INVALID);

  const result = refunds.send(messageOf("card", { taskId }));
  await expect
    .poll(async () => (await refunds.call("GetTask", { id: taskId })).status.message?.parts)
    .toEqual([{ text: "Waiting for a person." }]);
  expect(await refunds.send(messageOf("yes", { taskId }))).toMatchObject(UNSUPPORTED);
  await space.json("run", "answer", metadata.runId, "approve");
  expect(await result).toMatchObject(answered({ data: [false, "Card", true] }));
});

test("a run needs its caller's rights, and is cancelled with its task", async () => {
  const waits = await publishWorkflow("waits", 'await checkpoint("go", "Go?");', "--checkpoint", "go");
  expect(await clientOf(`${url}/waits`, await issueToken(space, "other")).send(messageOf("go"))).toMatchObject(
    UNSUPPORTED,
  );
  const starter = clientOf(`${url}/waits`, await issueToken(space, "other", "--capability", "run"));
  expect(await starter.send(messageOf("yes", { taskId: (await starter.send(messageOf("go"))).id }))).toMatchObject(
    UNSUPPORTED,
  );
  const { id, metadata } = await waits.send(messageOf("go"));
  expect(await waits.call("CancelTask", { id })).toMatchObject(inState("CANCELED"));
  expect((await space.run("run", "show", metadata.runId)).out).toContain("cancelled");
});

test("publish and doctor warn of a missing agent, role, caller or capability", async () => {
  const workflow = join(space.root, "checked.js");
  writeFileSync(workflow, 'await checkpoint("days", "How many?");');
  await issueToken(space, "starter", "--capability", "run");
  const warnings = async (caller: string, ...flags: string[]) =>
    (await space.run("agent", "publish", "checked", "--caller", caller, ...flags)).err;
  for (const flags of [
    ["--agent", "@helper"],
    ["--role", "triage"],
    ["--workflow", workflow, "--checkpoint", "days"],
  ])
    expect(await warnings("shop", ...flags)).toBe("");
  expect(await warnings("starter", "--workflow", workflow)).toBe("");
  expect(await warnings("starter", "--workflow", workflow, "--checkpoint", "dasy")).toMatch(
    /checkpoint dasy[^]*needs --capability approve/,
  );
  expect(await warnings("sohp", "--agent", "hepler")).toMatch(/no agent \w+.hepler[^]*sohp does not exist/);
  expect(await warnings("shop", "--role", "traige")).toContain("nobody has the role traige");
  expect((await space.run("doctor")).out).toMatch(
    /publications: checked: nobody has the role traige[^]*Checked:.* requests,/,
  );
});

// Stopping the restored space also stops the first one's processes, so this test is the last.
test("a restored space serves its publications, and continues a task for a caller with a new secret", async () => {
  const { id: taskId } = await shop.send(messageOf("ask"));
  const restricted = await issueToken(space, "other", "--a2a-only");
  const [backup, restored] = [join(space.root, "backup"), await createLocalSpace()];
  onTestFinished(restored.stop);
  await space.json("backup", "main", backup);
  await restored.json("restore", backup, "--port", String(restored.port));
  await restored.up([withDaemons("a2a")]);
  await startAgent(restored);

  const withoutUrl = (items: Item[]) => items.map((item) => ({ ...item, url: undefined }));
  const published = await restored.json("agent", "published");
  expect(withoutUrl(published)).toEqual(withoutUrl(await space.json("agent", "published")));
  const restoredUrl = String(published.find(({ name }) => name === "support").url);
  for (const old of [token, restricted]) expect(await clientOf(restoredUrl, old).httpStatus()).toBe(401);
  const client = clientOf(restoredUrl, await issueToken(restored, "shop", "--a2a-only"));
  expect(await client.send(messageOf("17", { taskId }))).toMatchObject(answered({ text: "17;" }));
});

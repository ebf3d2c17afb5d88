/** Publications as MCP servers, with the official client. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { runningStack } from "../../shared/local/stack-record.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { matching, withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { type CallOptions, askBody, mcpClientOf, postMcp } from "./mcp-support.ts";
import { type Agent, clientOf, issueToken, messageOf, startAgent, startListener } from "./support.ts";

const POLL = { timeout: 30_000 };
const DESCRIPTION = "Answers questions about orders";
const LIST_TOOLS = { jsonrpc: "2.0", id: 1, method: "tools/list" };

let space: LocalSpace;
let agent: Agent;
let shop: string;
let other: string;
let url: string;

async function publish(name: string, ...options: string[]): Promise<string> {
  const [published] = await space.json("agent", "publish", name, ...options);
  return String(published["url"]);
}
const publishRole = (name: string, ...options: string[]) => publish(name, "--role", "triage", ...options);
const untilReceived = (text: string) => expect.poll(() => agent.count(text), POLL).toBe(1);

async function statusOf(address: string, token: string, init?: CallOptions, body: unknown = LIST_TOOLS) {
  const reply = await postMcp(address, token, body, init);
  await reply.text();
  return reply.status;
}

async function sendLegacy(address: string, token: string, params: object) {
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "message/send", params });
  return (await fetch(address, { method: "POST", headers, body })).json();
}

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("a2a", "workflow", "manager"));
  shop = await issueToken(space, "shop", "--a2a-only");
  other = await issueToken(space, "other", "--a2a-only");
  agent = await startAgent(space);
  url = await publishRole("support", "--caller", "shop,other", "--mcp", "--description", DESCRIPTION, "--rate", "9999");
});
afterAll(() => space.stop());

describe.each(["auto", "legacy"] as const)("a client in the mode %s", (mode) => {
  test("finds one tool with the publication's description, and gets no session", async () => {
    const { client, transport } = await mcpClientOf(url, shop, mode);

    const { tools } = await client.listTools();

    expect(tools).toMatchObject([{ name: "ask", description: expect.stringContaining(DESCRIPTION) }]);
    expect(client.getProtocolEra()).toBe(mode === "auto" ? "modern" : "legacy");
    expect(transport.sessionId).toBeUndefined();
  });

  test("answers the agent's question, and follows up in the thread", async () => {
    const { ask } = await mcpClientOf(url, shop, mode);

    const question = await ask({ text: "ask", thread: "", id: "", files: [] });
    expect(question).toMatchObject({ state: "needs-input", text: "Which order?", isError: false });
    expect(question.next).toContain("a question for you");
    const { id, thread } = question;

    expect(await ask({ id, text: "17" })).toEqual({
      id,
      thread,
      state: "answered",
      text: "ask;17;",
      isError: false,
      attached: [],
    });
    expect((await ask({ id, text: "thanks" })).error).toContain("to ask again, leave out id");
    expect(await ask({ thread, text: "thanks" })).toMatchObject({ text: "ask;17;thanks;" });
    expect(await ask({ text: "thanks" })).toMatchObject({ text: "thanks;" });
  });

  test("gets progress with the id, and then the answer", async () => {
    const { ask } = await mcpClientOf(url, shop, mode);
    const messages: string[] = [];
    const waiting = ask({ text: `hold-${mode}` }, { onprogress: ({ message }) => messages.push(message) });
    await untilReceived(`hold-${mode}`);
    await expect.poll(() => messages, POLL).not.toEqual([]);

    agent.release(`hold-${mode}`);

    const { id, text } = await waiting;
    expect(text).toBe("first second");
    expect(messages[0]).toMatch(new RegExp(`^Request ${id} is (waiting|working)\\.$`));
  });
});

test("a call that has waited long enough returns an id, with which the client keeps waiting or cancels", async () => {
  const { ask } = await mcpClientOf(url, shop);
  const open = await ask({ text: "hold-long", waitSeconds: 0.2 });
  const unwanted = await ask({ text: "hold-unwanted", waitSeconds: 0 });
  // The draft is no answer.
  expect(open).toMatchObject({ text: "", isError: false, next: expect.stringContaining("keep waiting") });
  await untilReceived("hold-long");
  await untilReceived("hold-unwanted");
  // The time that a call has spent at another instance counts.
  const moved = await postMcp(url, shop, askBody({ id: open.id }), { headers: { "x-cotal-waited-ms": "45000" } });
  expect(await moved.text()).toContain("keep waiting");

  agent.release("hold-long");

  expect(await ask({ id: open.id })).toMatchObject({ state: "answered", text: "first second" });
  expect(await ask({ id: unwanted.id, cancel: true })).toMatchObject({ state: "cancelled", isError: false });
  expect(await ask({ id: unwanted.id })).toMatchObject({ state: "cancelled", isError: true });
  expect(await ask({ id: open.id, cancel: true })).toMatchObject({
    error: expect.stringContaining("was not cancelled"),
    isError: true,
  });
  await expect.poll(() => agent.interrupted, POLL).toEqual(["hold-unwanted"]);
});

test("a call returns its id while the delivery service is frozen", async () => {
  const { ask } = await mcpClientOf(url, shop);
  const delivery = space.pid("delivery");
  onTestFinished(() => void process.kill(delivery, "SIGCONT"));
  const { id } = await ask({ text: "hold-frozen", waitSeconds: 0 });
  await untilReceived("hold-frozen");

  const open = await ask({ id, waitSeconds: 2 }, { onprogress: () => void process.kill(delivery, "SIGSTOP") });

  expect(open).toMatchObject({ id, isError: false, next: expect.stringContaining("keep waiting") });
  process.kill(delivery, "SIGCONT");
  agent.release("hold-frozen");
  expect(await ask({ id })).toMatchObject({ state: "answered" });
});

test("after a closed connection, the client finds its request by its key, and nobody with the same token gets a list", async () => {
  const closing = new AbortController();
  const args = { text: "hold-closed", key: "ticket-17" };
  const lost = postMcp(url, shop, askBody(args), { signal: closing.signal }).then((reply) => reply.text());
  await untilReceived("hold-closed");
  closing.abort();
  await expect(lost).rejects.toThrow("aborted");
  agent.release("hold-closed");

  const { ask } = await mcpClientOf(url, shop);

  expect(await ask({})).toEqual({ error: expect.stringContaining("give text"), isError: true, attached: [] });
  expect(await ask(args)).toMatchObject({ state: "answered", text: "first second" });
  expect(agent.count("hold-closed")).toBe(1);
  expect((await ask({ ...args, text: "other" })).error).toBe("this key belongs to a different message; use a new one");
});

test("a failure is an error with its reason", async () => {
  const { ask } = await mcpClientOf(url, shop);
  expect(await ask({ text: "fail" })).toMatchObject({ state: "failed", text: "out of stock", isError: true });
});

test("files go both ways, and a large one comes back as a link", async () => {
  const { ask } = await mcpClientOf(url, shop);
  const [small, large] = [Buffer.from([0, 255, 1]), randomBytes(300_000)];
  const files = [
    { name: "note é.txt", text: "Größe" },
    { name: "small.bin", base64: small.toString("base64") },
    { name: "large.bin", base64: large.toString("base64") },
  ];

  const answer = await ask({ text: "copy", files });

  expect(answer).toMatchObject({
    files: files.map(({ name }) => name),
    attached: [{ resource: { text: "Größe" } }, { resource: { blob: files[1].base64 } }, { type: "resource_link" }],
  });
  const download = await fetch(answer.attached[2].uri, { headers: { authorization: `Bearer ${shop}` } });
  expect(Buffer.from(await download.arrayBuffer()).equals(large)).toBe(true);
});

test("a call is the same request as over A2A", async () => {
  const { ask } = await mcpClientOf(url, shop);
  const { id: taskId, thread } = await ask({ text: "ask" });

  const task = await clientOf(url, shop).send(messageOf("18", { taskId }));

  expect(task).toMatchObject({ contextId: thread, artifacts: [{ parts: [{ text: "ask;18;" }] }] });
  expect(await ask({ id: taskId })).toMatchObject({ text: "ask;18;" });
  expect(await space.json("task", "list")).toContainEqual(
    expect.objectContaining({ id: task.metadata.requestId, publication: "support" }),
  );
});

test("a caller cannot fetch, answer, cancel or follow up another's request", async () => {
  const [owner, stranger] = [await mcpClientOf(url, shop), await mcpClientOf(url, other)];
  const { id, thread } = await owner.ask({ text: "ask-private", key: "same" });

  for (const args of [{ id }, { id, text: "stolen" }, { id, cancel: true }])
    expect(await stranger.ask(args)).toMatchObject({
      error: expect.stringContaining("no such request"),
      isError: true,
    });
  expect(await stranger.ask({ text: "mine", thread, key: "same" })).toMatchObject({ text: "mine;" });

  expect(await owner.ask({ id })).toMatchObject({ id, state: "needs-input" });
  expect(await owner.ask({ id, text: "17" })).toMatchObject({ text: "ask-private;17;" });
  expect(agent.count("stolen")).toBe(0);
});

test("a revoked token stops working, also for a call that is open", async () => {
  const token = await issueToken(space, "leaver", "--a2a-only");
  const address = await publishRole("revoked", "--caller", "leaver", "--mcp");
  const { ask } = await mcpClientOf(address, token);
  const { id } = await ask({ text: "before" });
  expect(await ask({ id })).toMatchObject({ text: "before;" });
  const open = ask({ text: "hold-revoked" });
  await untilReceived("hold-revoked");

  await space.json("actor", "revoke", "leaver");
  agent.release("hold-revoked");

  const last = await open;
  expect(last.isError).toBe(true);
  expect(JSON.stringify(last)).not.toContain("first second");
  for (const body of [LIST_TOOLS, askBody({ id }), askBody({ text: "after" })])
    expect(await statusOf(address, token, {}, body)).toBe(401);
  expect(agent.count("after")).toBe(0);
});

test("only a publication with --mcp has the route, and only for its callers", async () => {
  const address = await publishRole("plain", "--caller", "shop");
  expect(await statusOf(address, shop)).toBe(404);
  expect((await space.run("mcp", "config", "claude", "--publication", "plain")).err).toContain("only over A2A");

  const { out } = await space.run("agent", "publish", "plain", "--role", "triage", "--caller", "shop", "--mcp");

  expect(out).toContain(`for MCP clients at ${address}/mcp.`);
  expect(await space.json("agent", "published")).toContainEqual(expect.objectContaining({ mcpUrl: `${address}/mcp` }));
  expect(await Promise.all([shop, other, "wrong"].map((token) => statusOf(address, token)))).toEqual([200, 401, 401]);
  await publishRole("plain", "--caller", "shop");
  expect(await statusOf(address, shop)).toBe(404);
});

test("a team file turns it on and off", async () => {
  const file = join(space.root, "cotal.yaml");
  const apply = async (mcp: string): Promise<number> => {
    const publications = `{ desk: { role: triage, callers: [editor], mcp: ${mcp} } }`;
    const lines = ["apiVersion: cotal/v1", "kind: Mesh", "name: desk", "actors: { editor: {} }"];
    writeFileSync(file, [...lines, `publications: ${publications}`].join("\n"));
    await space.json("team", "up", file);
    const [{ token }] = await space.json("team", "secret", "editor", "--file", file);
    return statusOf(url.replace(/support$/, "desk"), String(token));
  };
  expect([await apply("true"), await apply("false")]).toEqual([200, 404]);
});

test("the triggers' listener serves a local publication over MCP", async () => {
  await publishRole("local", "--caller", "shop", "--mcp", "--local");
  const listener = await startListener(space.state);
  onTestFinished(async () => {
    await listener.kill("SIGTERM");
  });
  const { ask } = await mcpClientOf(`${listener.url}/local`, shop);
  expect(await ask({ text: "local" })).toMatchObject({ state: "answered", text: "local;" });
});

test("MCP and A2A calls share the limits", async () => {
  const limited = await publishRole("limited", "--caller", "shop", "--mcp", "--rate", "2");
  expect([await statusOf(limited, shop), await clientOf(limited, shop).httpStatus()]).toEqual([200, 200]);
  expect(await statusOf(limited, shop)).toBe(429);

  const single = await publishRole("single", "--caller", "shop", "--mcp", "--max-open", "1");
  const { ask } = await mcpClientOf(single, shop);
  const open = clientOf(single, shop).send(messageOf("hold-single"));
  await untilReceived("hold-single");
  expect((await ask({ text: "second" })).error).toContain("which is the limit");
  agent.release("hold-single");
  await open;
  expect(await ask({ text: "second" })).toMatchObject({ state: "answered" });
});

test.each([
  ["https://pages.example", 403],
  ["http://localhost.example", 403],
  ["null", 403],
  ["http://localhost:6274", 200],
])("a call from the origin %s gets %i", async (origin, status) => {
  expect(await statusOf(url, shop, { headers: { origin } })).toBe(status);
});

test("malformed calls are refused, and ask nothing", async () => {
  expect(await statusOf(url, shop, {}, "{")).toBe(400);
  expect(await statusOf(url, shop, {}, [askBody({ text: "refused" })])).toBe(400);
  expect(await statusOf(url, shop, { headers: { "content-type": "text/plain" } })).toBe(415);
  expect(await statusOf(url, shop, { method: "GET", body: undefined })).toBe(405);
  const { ask } = await mcpClientOf(url, shop);
  for (const [args, problem] of [
    [{ text: "refused", message: "more" }, "message"],
    [{ text: "refused", files: [{ name: "a" }] }, "either text or base64"],
    [{ text: "refused", files: [{ name: "a", base64: "not base64" }] }, "base64"],
    [{ text: "refused", cancel: true }, "cancel needs id"],
    [{ thread: "a" }, "no content"],
  ] as const)
    expect(await ask(args)).toMatchObject({ error: expect.stringContaining(problem), isError: true });
  expect(agent.count("refused")).toBe(0);
});

test("a published workflow takes data, and asks its checkpoint as a question", async () => {
  const file = join(space.root, "refund.js");
  const confirm = 'const { value } = await checkpoint("confirm", `Refund ${cotal.input.order}?`);';
  writeFileSync(file, `${confirm}\ncotal.output({ refunded: value.approved });`);
  const token = await issueToken(space, "billing", "--a2a-only", "--capability", "run,approve");
  const address = await publish(
    "refunds",
    "--workflow",
    file,
    "--checkpoint",
    "confirm",
    "--caller",
    "billing",
    "--mcp",
  );
  const { ask } = await mcpClientOf(address, token);

  const { id, ...question } = await ask({ data: '{"order": 17}' });

  expect(question).toMatchObject({ state: "needs-input", text: "Refund 17?" });
  for (const waits of [{ data: null }, { data: "null" }, { data: "", text: null, cancel: null, waitSeconds: null }])
    expect(await ask({ id, ...waits })).toMatchObject({ state: "needs-input", isError: false });
  for (const unclear of [
    { text: "maybe" },
    { text: " " },
    ...[{}, [], 0, { approved: null }].map((data) => ({ data })),
  ])
    expect((await ask({ id, ...unclear })).error).toBe("answer with one of: yes, no");
  const message = { kind: "message", role: "user", messageId: "m", taskId: id, parts: [{ kind: "data", data: null }] };
  expect((await sendLegacy(address, token, { message })).error.message).toContain("other than null");
  const [{ id: approval, details }] = await space.json("approvals");
  for (const command of [
    ["approve", approval],
    ["run", "answer", details.runId],
  ])
    expect(await space.run(...command, "--value", "null")).toMatchObject({ code: 1, err: matching(/neither a yes/) });
  expect(await ask({ id, text: "yes", data: null })).toMatchObject({ state: "answered", data: { refunded: true } });
  const second = await ask({ data: { order: 18 } });
  expect(await ask({ id: second.id, data: false })).toMatchObject({ state: "answered", data: { refunded: false } });
});

test("a field that is null counts as absent, in the tool's arguments and in A2A 0.3", async () => {
  const { ask, client } = await mcpClientOf(url, shop);
  const [{ inputSchema }] = (await client.listTools()).tools;
  const nulls = Object.fromEntries(Object.keys(inputSchema.properties).map((name) => [name, null]));
  expect(nulls).toMatchObject({ id: null, thread: null, files: null });
  expect(await ask({ ...nulls, text: "nulls" })).toMatchObject({ state: "answered", text: "nulls;" });
  const files = [{ name: "a.txt", text: "a", base64: null, mediaType: null }];
  expect(await ask({ text: "copy", files })).toMatchObject({ state: "answered", files: ["a.txt"] });

  const parts = [{ kind: "text", text: "legacy", metadata: null }];
  const message = { kind: "message", role: "user", messageId: "n", taskId: null, metadata: null, parts };
  const { result } = await sendLegacy(url, shop, { message, configuration: { blocking: true, historyLength: null } });
  expect(result).toMatchObject({ status: { state: "completed" }, history: [{ role: "user" }, { role: "agent" }] });
});

test("cotal mcp config prints a publication's settings without a token, and cotal mcp token prints that", async () => {
  const file = join(space.root, "editor.secret");
  await space.json("actor", "secret", "ide", "--a2a-only", "--out", file);
  const address = await publishRole("my-desk", "--caller", "ide", "--mcp");

  const { out, err } = await space.run("mcp", "config", "claude", "--publication", "my-desk");

  const headers = { Authorization: "Bearer ${COTAL_MCP_TOKEN_MY_DESK}" };
  expect(JSON.parse(out)).toEqual({ mcpServers: { "my-desk": { type: "http", url: `${address}/mcp`, headers } } });
  expect(err).toContain("export COTAL_MCP_TOKEN_MY_DESK=$(cotal mcp token SECRET_FILE)");
  expect(await statusOf(address, (await space.run("mcp", "token", file)).out.trim())).toBe(200);
  const configure = (given: string) => space.run("mcp", "config", "codex", "--publication", given);
  expect((await configure("https://a.example/cotal/a2a/x/mcp")).out).toContain('"https://a.example/cotal/a2a/x/mcp"');
  expect((await configure("http://a.example/a2a/x")).err).toContain("has no TLS");
  expect((await configure("missing")).err).toContain("publishes nothing as missing");
  const withSecret = await configure("https://me:hunter2@a.example/a2a/x");
  expect(withSecret.err).toContain("must have no user");
  expect(withSecret.out + withSecret.err).not.toContain("hunter2");
});

test("a download that its client stops does not count as a failed call", async () => {
  const port = runningStack(space.state).children.find(({ name }) => name === "a2a").health;
  const metric = async (name: string) =>
    (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).split("\n").find((line) => line.startsWith(name));
  const failures = () => metric('cotal_a2a_calls_total{space="main",result="failed"}');
  await space.json("actor", "grant", "exporter", "--role", "export");
  const credentials = signedIn({ actor: "exporter", state: space.state });
  const exporter = await space.sessions.own({ credentials, role: "export" });
  exporter.onRequest(() => ({ files: [{ name: "large.bin", content: randomBytes(20_000_000) }] }));
  const { ask } = await mcpClientOf(await publish("export", "--role", "export", "--caller", "shop", "--mcp"), shop);
  const [{ uri }] = (await ask({ text: "all" })).attached;

  const before = await failures();
  await (await fetch(uri, { headers: { authorization: `Bearer ${shop}` } })).body.cancel();
  await expect.poll(() => metric("cotal_a2a_open_calls"), POLL).toMatch(/ 0$/);
  expect(await failures()).toBe(before);
});

test("the metrics count MCP calls", async () => {
  await statusOf(url, shop);
  const port = runningStack(space.state).children.find(({ name }) => name === "a2a").health;
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  expect(metrics).toMatch(/^cotal_a2a_mcp_calls_total\{space="main",result="served"\} [1-9]/m);
});

test.each([
  ["application/json", "application/json"],
  ["*/*", "application/json"],
  ["", "application/json"],
  ["text/event-stream", "text/event-stream"],
])("a client that accepts %j gets %s, also with empty arguments and a long wait", async (accept, type) => {
  const body = askBody({ text: "lenient", cancel: "", files: "", waitSeconds: 60 });
  const reply = await postMcp(url, shop, body, { headers: { accept } });
  expect(reply.headers.get("content-type")).toBe(type);
  expect(await reply.text()).toMatch(type === "application/json" ? /^\{.*lenient;.*\}$/ : /^data: .*lenient;/m);
});

test("arguments that are null are like none", async () => {
  expect(await (await postMcp(url, shop, askBody(null))).text()).toContain("the request has no content");
});

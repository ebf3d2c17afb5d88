/** How an A2A agent's server is called: through proxies, with cancellations, and with tokens that expire. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { matching } from "../../support/programs/cli.ts";
import { POLL, useScriptedMembers } from "./scripted-member.ts";
import { type Call, agentMessage, cardOf, startScriptedServer, taskOf } from "./scripted-server.ts";

const start = useScriptedMembers();
const answer = ({ reply }: Call, text = "done") => reply({ message: agentMessage([{ text }]) });

test("a message that a proxy answers with 502 is sent three times, and waits only if the server is down", async () => {
  let isDown = false;
  const { server, agent, ask, send } = await start(cardOf(false), (call) =>
    call.text === "slow" ? call.response.writeHead(502).end() : answer(call),
  );
  const [slow, other] = await Promise.all([ask("slow"), ask("other")]);
  expect(slow).toMatchObject({ state: "failed", text: matching(/3 times.*HTTP 502/) });
  expect(other).toMatchObject({ state: "answered" });
  expect(server.calls.filter(({ text }) => text === "slow")).toHaveLength(3);

  let sendsWhileDown = 0;
  // The proxy serves the card itself.
  server.hooks.intercept = ({ method }, body, response) => {
    if (!isDown || method === "GET") return false;
    if (body.includes("SendMessage")) sendsWhileDown += 1;
    return Boolean(response.writeHead(502).end());
  };
  isDown = true;
  const waiting = await send("later");
  await expect.poll(agent.runner.status, POLL).toMatchObject({ state: "paused" });
  isDown = false;
  expect(await waiting.result()).toMatchObject({ state: "answered" });
  expect(sendsWhileDown).toBe(1);
});

test("a reply to a question is not sent again after a 502, if its task has gone on", async () => {
  let task = taskOf("t", "INPUT_REQUIRED", [{ text: "Shall I?" }]);
  const { server, ask } = await start(cardOf(false), ({ method, text, reply, response }) => {
    if (text !== "yes") return reply(method === "GetTask" ? task : { task });
    task = taskOf("t", "COMPLETED", [{ text: "Refunded" }]);
    response.writeHead(502).end();
  });
  await ask("refund", { thread: "a" });
  expect(await ask("yes", { thread: "a" })).toMatchObject({ state: "answered", text: "Refunded" });
  expect(server.calls.filter(({ text }) => text === "yes")).toHaveLength(1);
});

test.each([
  ["/billing", "/", "/billing/"],
  ["/billing/.well-known/agent-card.json", "/rpc", "/billing/rpc"],
  ["/billing/agents/a", "/agents/a/rpc", "/billing/agents/a/rpc"],
  ["/cards/a.json", "/rpc", "/rpc"],
])("with the url %s, a card's localhost%s is called at %s", async (own, named, expected) => {
  const { ask } = await start(
    cardOf(false, { url: `http://localhost:1${named}` }),
    (call) => (call.path.startsWith("/cards") ? call.response.writeHead(404).end() : answer(call, call.path)),
    (url) => ({ url: url + own }),
  );
  expect(await ask("hello")).toMatchObject({ state: "answered", text: expected });
});

test.each([true, false])(
  "a task that is cancelled before it has an id is cancelled later (streaming: %s)",
  async (streaming) => {
    const { server, agent, send } = await start(cardOf(streaming), ({ method, reply }) => {
      if (method === "CancelTask") reply(taskOf("late", "CANCELED"));
    });
    const request = await send("hold");
    await expect.poll(() => server.calls, POLL).toHaveLength(1);
    await request.cancel();
    await expect.poll(agent.log, POLL).toContain("Set aside");
    server.calls[0][streaming ? "emit" : "reply"]({ task: taskOf("late", "WORKING") });
    await expect.poll(server.cancelled, POLL).toEqual(["late"]);
  },
);

test("a continued task is cancelled while its server has not replied", async () => {
  const task = taskOf("t", "INPUT_REQUIRED", [{ text: "Shall I?" }]);
  const { server, ask, send } = await start(cardOf(false), ({ method, text, reply }) => {
    if (text !== "yes") reply(method === "SendMessage" ? { task } : task);
  });
  await ask("refund", { thread: "a" });
  const request = await send("yes", { thread: "a" });
  await expect.poll(() => server.calls.at(-1).text, POLL).toBe("yes");
  expect(server.cancelled()).toEqual([]);
  await request.cancel();
  await expect.poll(server.cancelled, POLL).toEqual(["t"]);
});

const ID_TOKEN = [
  { alg: "RS256" },
  { iss: "https://login.example.com/realms/shop", aud: "cotal", sub: "a", iat: 1, exp: 2 ** 32 },
  "signature",
]
  .map((piece) => Buffer.from(JSON.stringify(piece)).toString("base64url"))
  .join(".");

/** Answers 401 unless the token is the valid one, and repeats it in an error for the message `echo`. */
const requireToken = (valid: () => string) => (call: Call) => {
  if (call.response.req.headers.authorization !== `Bearer ${valid()}`) return call.response.writeHead(401).end();
  return call.text === "echo" ? call.response.writeHead(500).end(`rejected ${valid()}`) : answer(call);
};

test("a token is read again from its file, and is not shown", async () => {
  const directory = mkdtempSync(join(tmpdir(), "a2a-token-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const bearerTokenFile = join(directory, "token");
  let valid = "first-value";
  writeFileSync(bearerTokenFile, `${valid}\n`);
  const { agent, ask, send } = await start(
    cardOf(false),
    requireToken(() => valid),
    () => ({ bearerTokenFile }),
  );
  expect(await ask("hello")).toMatchObject({ state: "answered" });

  valid = "second-value";
  const waiting = await send("hello");
  await expect.poll(agent.runner.status, POLL).toMatchObject({ state: "paused" });
  writeFileSync(bearerTokenFile, valid);
  expect(await waiting.result()).toMatchObject({ state: "answered" });
  const shown = (await ask("echo")).text + agent.log();
  expect(shown).toContain("rejected");
  expect(shown).not.toContain(valid);
});

test.each([
  ["an id_token, as Keycloak sends for the scope openid", { token_type: "Bearer", id_token: ID_TOKEN }],
  ["no token_type", {}],
  ["null and unusual values", { token_type: "bearer", expires_in: "300", refresh_token: null, scope: ["openid"] }],
])("a token reply can have %s", async (_, fields) => {
  const provider = await startScriptedServer({}, () => undefined);
  onTestFinished(provider.stop);
  provider.hooks.intercept = (_request, _body, response) =>
    Boolean(
      response
        .setHeader("content-type", "application/json")
        .end(JSON.stringify({ access_token: "granted", ...fields })),
    );
  const oauthClient = { tokenUrl: provider.url, clientId: "cotal", clientSecret: "opensesame" };
  const { agent, ask } = await start(
    cardOf(false),
    requireToken(() => "granted"),
    () => ({ oauthClient }),
  );
  expect(agent.runner.status().state).not.toBe("paused");
  expect(await ask("hello")).toMatchObject({ state: "answered" });
});

test("an OAuth client's token is reused, and replaced when it is refused or has expired", async () => {
  const provider = await startScriptedServer({}, () => undefined);
  onTestFinished(provider.stop);
  const grants: { credentials: string; form: object }[] = [];
  let [valid, lifetime, isRevoked] = ["granted-1", 3600, false];
  provider.hooks.intercept = ({ headers }, body, response) => {
    response.setHeader("content-type", "application/json");
    if (isRevoked) return Boolean(response.writeHead(400).end('{"error":"invalid_client"}'));
    const credentials = atob(headers.authorization.replace("Basic ", ""));
    grants.push({ credentials, form: Object.fromEntries(new URLSearchParams(body)) });
    return Boolean(response.end(JSON.stringify({ access_token: valid, token_type: "Bearer", expires_in: lifetime })));
  };
  const oauthClient = {
    tokenUrl: provider.url,
    clientId: "cotal",
    clientSecret: "opensesame",
    parameters: { scope: "a" },
  };
  const { agent, ask, send } = await start(
    cardOf(false),
    requireToken(() => valid),
    () => ({ oauthClient }),
  );
  expect(await ask("hello")).toMatchObject({ state: "answered" });
  expect(grants).toEqual([{ credentials: "cotal:opensesame", form: { grant_type: "client_credentials", scope: "a" } }]);

  [valid, lifetime] = ["granted-2", 0];
  expect(await ask("hello")).toMatchObject({ state: "answered" });
  isRevoked = true;
  const waiting = await send("hello");
  await expect.poll(agent.runner.status, POLL).toMatchObject({ state: "paused", reason: matching(/invalid_client/) });
  isRevoked = false;
  expect(await waiting.result()).toMatchObject({ state: "answered" });
  expect(agent.log()).not.toMatch(/opensesame|granted-/);
});

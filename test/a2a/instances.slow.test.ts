/** Several A2A servers that stop and crash, called directly and through the proxy's relay, by clients that do not retry. */
import { once } from "node:events";
import { type Server, createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { TaskState } from "@a2a-js/sdk";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { relayA2a } from "../../launcher/container/a2a-relay.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { askBody, mcpClientOf, postMcp } from "./mcp-support.ts";
import { type Agent, type Instance, clientOf, issueToken, messageOf, spawnInstance, startAgent } from "./support.ts";

const POLL = { timeout: 30_000 };
const ANSWER = { artifacts: [{ parts: [{ text: "first second" }] }] };

let space: LocalSpace;
let agent: Agent;
let tokens: string[];
let relay: Server;
let relayUrl: string;
/** The relay tries these in turn, including those that have ended. */
let instances: Instance[] = [];

async function startInstance(env: Record<string, string> = {}): Promise<Instance> {
  const instance = await spawnInstance(space, env);
  instances.push(instance);
  await instance.ready;
  return instance;
}

const untilReceived = (text: string) => expect.poll(() => agent.count(text), POLL).toBe(1);

beforeAll(async () => {
  space = await startLocalSpace();
  tokens = [await issueToken(space, "shop", "--a2a-only"), await issueToken(space, "other")];
  const options = ["--role", "triage", "--caller", "shop,other", "--rate", "100000", "--mcp"];
  await space.json("agent", "publish", "support", ...options);
  agent = await startAgent(space);
  let turn = 0;
  relay = createServer(relayA2a(() => connect(instances[(turn += 1) % instances.length].port, "127.0.0.1")));
  await once(relay.listen(0, "127.0.0.1"), "listening");
  relayUrl = `http://127.0.0.1:${(relay.address() as AddressInfo).port}/a2a/support`;
});
afterEach(async () => {
  await Promise.all(instances.map((instance) => instance.stop()));
  instances = [];
});
afterAll(async () => {
  relay.close().closeAllConnections();
  await space.stop();
});

test("every instance sees a change of a publication at once", async () => {
  const both = await Promise.all([startInstance(), startInstance()]);
  const statuses = () =>
    Promise.all(both.flatMap(({ url }) => tokens.map((token) => clientOf(`${url}2`, token).httpStatus())));
  expect(await statuses()).toEqual([404, 404, 404, 404]);
  await space.json("agent", "publish", "support2", "--role", "triage", "--caller", "shop");
  expect(await statuses()).toEqual([200, 401, 200, 401]);
  await space.json("agent", "publish", "support2", "--role", "triage", "--caller", "other");
  expect(await statuses()).toEqual([401, 200, 401, 200]);
  await space.json("agent", "unpublish", "support2");
  expect(await statuses()).toEqual([404, 404, 404, 404]);
});

test("unpublishing lets open calls and tasks finish, and a task can be read once its name is published again", async () => {
  const publish = () => space.json("agent", "publish", "support3", "--role", "triage", "--caller", "shop");
  await publish();
  const client = clientOf(`${(await startInstance()).url}3`, tokens[0]);
  const openCall = client.send(messageOf("hold-call"));
  const { id } = await client.send(messageOf("hold-task"), { returnImmediately: true });
  await untilReceived("hold-call");
  await untilReceived("hold-task");

  await space.json("agent", "unpublish", "support3");

  expect(await client.call("GetTask", { id })).toMatchObject({ httpStatus: 404 });
  agent.release("hold-call");
  agent.release("hold-task");
  expect(await openCall).toMatchObject(ANSWER);
  await publish();
  await expect.poll(() => client.call("GetTask", { id }), POLL).toMatchObject(ANSWER);
});

test("a stopping instance takes no new call, finishes an open one, and interrupts one that outlasts its drain", async () => {
  const instance = await startInstance({ COTAL_DRAIN_MS: "8000" });
  const client = clientOf(instance.url, tokens[0]);
  const [short, long] = ["hold-short", "hold-long"].map((text) => client.send(messageOf(text)));
  await untilReceived("hold-short");
  await untilReceived("hold-long");

  const stopped = instance.kill("SIGTERM");
  await expect.poll(() => client.httpStatus().catch(() => "refused"), POLL).toBe("refused");
  agent.release("hold-short");

  expect(await short).toMatchObject(ANSWER);
  expect(await long).toMatchObject({ message: expect.stringContaining("repeat it") });
  await stopped;
  expect(instance.log()).toContain('"exitCode":0');
  agent.release("hold-long");
});

test.each(["SIGTERM", "SIGKILL"] as const)(
  "after %s, the relay moves open calls to the next instance",
  async (signal) => {
    const first = await startInstance();
    const client = clientOf(relayUrl, tokens[0]);
    const waiting = client.send(messageOf(`hold-call-${signal}`));
    const stream = client.stream(messageOf(`hold-stream-${signal}`));
    const events = [];
    while (events.at(-1)?.artifact === undefined) events.push((await stream.next()).value);
    await untilReceived(`hold-call-${signal}`);

    await first.kill(signal);
    await startInstance();
    for (const kind of ["call", "stream"]) agent.release(`hold-${kind}-${signal}`);

    expect(await waiting).toMatchObject(ANSWER);
    events.push(...(await Array.fromAsync(stream)));
    let text = "";
    for (const { artifact, append } of events.filter((event) => event.artifact !== undefined))
      text = (append ? text : "") + (artifact.parts[0]?.content.value ?? "");
    expect(text).toBe("first second");
    expect(events.filter((event) => "history" in event)).toHaveLength(1);
    expect(events.at(-1).status.state).toBe(TaskState.TASK_STATE_COMPLETED);
    expect(["call", "stream"].map((kind) => agent.count(`hold-${kind}-${signal}`))).toEqual([1, 1]);
  },
);

test.each(["SIGTERM", "SIGKILL"] as const)("after %s, an MCP call continues, and asks only once", async (signal) => {
  const first = await startInstance();
  const text = `hold-mcp-${signal}`;
  const progress: number[] = [];
  const client = await mcpClientOf(relayUrl, tokens[0]);
  const waiting = client.ask({ text }, { onprogress: (each) => progress.push(each.progress) });
  await expect.poll(() => progress.length, POLL).toBeGreaterThan(0);

  await first.kill(signal);
  const before = progress.length;
  await startInstance();
  await expect.poll(() => progress.length, POLL).toBeGreaterThan(before);
  agent.release(text);

  expect(await waiting).toMatchObject({ state: "answered", text: "first second" });
  expect(agent.count(text)).toBe(1);
  expect(progress).toEqual([...new Set(progress)].toSorted((a, b) => a - b));
});

test("a stopping instance gives an open MCP call the id, with which another instance answers", async () => {
  const first = await startInstance({ COTAL_DRAIN_MS: "4000" });
  const waiting = (await mcpClientOf(first.url, tokens[0])).ask({ text: "hold-mcp-drain" });
  await untilReceived("hold-mcp-drain");

  await first.kill("SIGTERM");
  agent.release("hold-mcp-drain");

  const { id, next } = await waiting;
  expect(next).toContain("keep waiting");
  const client = await mcpClientOf((await startInstance()).url, tokens[0]);
  expect(await client.ask({ id })).toMatchObject({ state: "answered", text: "first second" });
});

test("an MCP call may come from the origin of the public address, and from no other", async () => {
  const { url } = await startInstance({ COTAL_A2A_URL: "https://agents.example/cotal" });
  const statusFrom = async (origin: string) =>
    (await postMcp(url, tokens[0], askBody({}), { headers: { origin } })).status;
  const origins = ["https://agents.example", "http://agents.example", "https://other.example"];
  expect(await Promise.all(origins.map(statusFrom))).toEqual([200, 403, 403]);
});

test("a subscription whose task ends while no instance runs gets the result", async () => {
  const first = await startInstance();
  const client = clientOf(relayUrl, tokens[0]);
  const { id } = await client.send(messageOf("hold-subscribed"), { returnImmediately: true });
  await untilReceived("hold-subscribed");
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "SubscribeToTask", params: { id } });
  const reply = await fetch(relayUrl, { method: "POST", headers: client.headers, body });

  await first.kill();
  agent.release("hold-subscribed");
  await startInstance();

  expect(await reply.text()).toMatch(/first second[^]*TASK_STATE_COMPLETED[^\n]*\n\n(?::\n\n)*$/);
});

test("no call fails or runs twice while one instance becomes three, each is replaced, and one is left", async () => {
  const running = [await startInstance()];
  const sent: string[] = [];
  let isDone = false;
  const callers = [...tokens, ...tokens].map(async (token, caller) => {
    for (let number = 0; !isDone; number += 1) {
      const text = `message ${caller}.${number}`;
      sent.push(text);
      expect(await clientOf(relayUrl, token).send(messageOf(text))).toMatchObject({
        artifacts: [{ parts: [{ text: `${text};` }] }],
      });
    }
  });
  const change = async () => {
    running.push(await startInstance(), await startInstance());
    for (const signal of ["SIGTERM", "SIGKILL", "SIGTERM"] as const) {
      await running.shift().kill(signal);
      running.push(await startInstance());
    }
    for (const instance of running.slice(1)) await instance.kill("SIGTERM");
  };

  await Promise.all([change().finally(() => (isDone = true)), ...callers]);

  expect(sent.length).toBeGreaterThan(20);
  expect(sent.filter((text) => agent.count(text) !== 1)).toEqual([]);
}, 120_000);

test("the relay passes on refusals, cards with its own address, and bodies that are too large", async () => {
  await startInstance();
  const card = await (await fetch(`${relayUrl}/.well-known/agent-card.json`)).json();
  expect(card.supportedInterfaces[0].url).toBe(relayUrl);
  expect(await clientOf(relayUrl, "wrong").httpStatus()).toBe(401);
  expect((await fetch(relayUrl, { method: "POST", body: "x".repeat(1024 * 1024 + 1) })).status).toBe(413);
});

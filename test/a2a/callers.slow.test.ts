/** What frameworks' clients need from a publication, and what passes between a caller and an A2A member. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { type Call, agentMessage, cardOf, startScriptedServer, taskOf } from "../agents/a2a/scripted-server.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { matching } from "../support/programs/cli.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";
import { mcpClientOf } from "./mcp-support.ts";
import { type Agent, clientOf, issueToken, messageOf, startAgent } from "./support.ts";

const port = await freePort();
const origin = `http://127.0.0.1:${port}`;
let space: ManagedSpace;
let agent: Agent;
let token: string;

async function publish(role: string, headers?: Record<string, string>) {
  await space.json("agent", "publish", role, "--role", role, "--caller", "shop", "--mcp");
  return clientOf(`${origin}/a2a/${role}`, token, headers);
}

async function startMember(role: string, handle: (call: Call) => unknown, ...fields: string[]) {
  const server = await startScriptedServer(cardOf(false), handle);
  onTestFinished(server.stop);
  space.writePersona(role, "agent: a2a", `url: ${server.url}`, `role: ${role}`, ...fields);
  await space.agents.spawn({ persona: role });
  return server;
}

async function startProgram(role: string) {
  await space.json("actor", "grant", role, "--role", role);
  return space.sessions.own({ credentials: signedIn({ actor: role, state: space.state }), role });
}

beforeAll(async () => {
  const env = { COTAL_A2A_PORT: String(port), COTAL_A2A_URL: `http://localhost:${port}/configured/` };
  space = await startManagedSpace(env, undefined, ["a2a"]);
  [token, agent] = await Promise.all([issueToken(space, "shop"), startAgent(space)]);
  await publish("triage");
});
afterAll(() => space.stop());

const triage = (headers?: Record<string, string>) => clientOf(`${origin}/a2a/triage`, token, headers);

test("the last chunk of a slow answer is the whole answer", async () => {
  const chunks = [];
  for await (const event of triage().stream(messageOf("hold-last"))) {
    if (event.artifact === undefined) continue;
    chunks.push([event.artifact.parts[0].content.value, event.append, event.lastChunk]);
    agent.release("hold-last");
  }
  expect(chunks[0]).toEqual(["first ", false, false]);
  expect(chunks.filter(([, , isLast]) => isLast)).toEqual([["first second", false, true]]);
});

test("a client that repeats the card's output modes, as AG2's does, gets the answer in one piece", async () => {
  const { defaultOutputModes: acceptedOutputModes } = await (await fetch(`${origin}/a2a/triage`)).json();
  const events = Array.fromAsync(triage().stream(messageOf("hold-joined"), { acceptedOutputModes }));
  await expect.poll(() => agent.count("hold-joined")).toBe(1);
  agent.release("hold-joined");
  expect((await events).flatMap(({ artifact }) => artifact?.parts[0].content.value ?? [])).toEqual(["first second"]);
});

test("a client of 0.3 also finds the answer in the history, where Agno's looks", async () => {
  const message = { messageId: "agno", role: "user", parts: [{ kind: "text", text: "hello" }] };
  const { history } = await triage({ "a2a-version": "" }).call("message/send", { message });
  expect(history).toMatchObject([{ role: "user" }, { role: "agent", parts: [{ text: "hello;" }] }]);
});

test("a message can have only a file", async () => {
  const file = { raw: "aGk=", filename: "a.txt", mediaType: "text/plain" };
  const { artifacts } = await triage().send(messageOf("", { parts: [file] }));
  expect(artifacts[0].parts).toMatchObject([{ text: ";" }, file]);
});

test("the publication's own address has its card, and the card has a proxy's prefix", async () => {
  const urlIn = async (address: string, headers = {}) => {
    const card = await (await fetch(address, { headers })).json();
    return card.url ?? card.supportedInterfaces[0].url;
  };
  for (const suffix of ["", "/", "/v0.3", "/.well-known/agent-card.json"]) {
    const address = `${origin}/a2a/triage${suffix}`;
    expect(await urlIn(address)).toBe(`${origin}/a2a/triage`);
    expect(await urlIn(address, { "x-forwarded-prefix": "/agents/" })).toBe(`${origin}/agents/a2a/triage`);
  }
  const strange = { "x-forwarded-prefix": "@example.com?, /b" };
  expect(await urlIn(`${origin}/a2a/triage`, strange)).toBe(`${origin}/%40example.com%3F/b/a2a/triage`);
  expect(await urlIn(`http://localhost:${port}/a2a/triage`)).toBe(`http://localhost:${port}/configured/a2a/triage`);
  expect((await fetch(`${origin}/a2a/triage`, { method: "PUT" })).status).toBe(405);
});

const PARTS = [
  { data: { order: 17 }, mediaType: "application/vnd.order+json", metadata: { version: 2 } },
  { raw: "aGk=", filename: "label", mediaType: "image/png", metadata: { page: 1 } },
  { text: "# Order", mediaType: "text/markdown", metadata: { language: "en" } },
  { data: [1, 2] },
];
const COTAL_PARTS = [
  { kind: "data", ...PARTS[0] },
  { kind: "artifact", name: "label", mediaType: "image/png", metadata: { page: 1 }, size: 2 },
  { kind: "text", ...PARTS[2] },
  { kind: "data", ...PARTS[3] },
];
const answerWith =
  (parts: object[]) =>
  ({ reply }: Call) =>
    reply({ task: taskOf("t", "COMPLETED", undefined, [{ artifactId: "a", parts }]) });

test("a role's holder gets a caller's parts in their order, with media types and metadata", async () => {
  const received = [];
  (await startProgram("reader")).onRequest(({ parts }) => (received.push(...parts), "Read"));
  await (await publish("reader")).send(messageOf("", { parts: PARTS }));
  expect(received.slice(0, PARTS.length)).toMatchObject(COTAL_PARTS);
});

test("with messageParts: intact, parts pass unchanged to a member and back", async () => {
  const server = await startMember("intact", answerWith(PARTS), "messageParts: intact");
  const shop = await publish("intact");
  const metadata = { tenant: "north", "ai.cotal.from": "somebody else" };
  const { artifacts } = await shop.send(messageOf("", { parts: PARTS, metadata }));
  expect(artifacts[0].parts).toEqual(PARTS);
  const { message } = server.calls[0].params;
  expect(message.parts).toEqual(PARTS);
  expect(message.metadata).toMatchObject({ tenant: "north", "ai.cotal.from": matching(/\.shop$/) });

  const result = await (await space.session.request({ role: "intact" }, "hello")).result();
  expect(result).toMatchObject({ text: "# Order", parts: COTAL_PARTS });
  const overMcp = await (await mcpClientOf(`${origin}/a2a/intact`, token)).ask({ text: "hello" });
  expect([overMcp.data, overMcp.dataParts]).toEqual([undefined, [{ order: 17 }, [1, 2]]]);

  const calls = server.calls.length;
  const decision = { data: { response: { confirmed: true } }, metadata: { adk_type: "function_response" } };
  for (const part of [decision, { data: { interruptResponse: {} } }])
    expect((await shop.send(messageOf("", { parts: [part] }))).status.state).toBe("TASK_STATE_FAILED");
  expect(server.calls).toHaveLength(calls);
});

test("by default the text has the data in both directions, and an answer also has its other parts", async () => {
  const large = [{ text: "x".repeat(200_000), metadata: { language: "en" } }];
  const server = await startMember("flat", (call) => answerWith(call.text === "large" ? large : PARTS)(call));
  const shop = await publish("flat");
  const { artifacts } = await shop.send(messageOf("", { parts: [{ text: "Find" }, PARTS[3]] }));
  expect(server.calls[0].params.message.parts).toEqual([{ text: 'Find\n{"kind":"data","data":[1,2]}' }]);
  const text = '# Order\n\n{"order":17}\n\n[1,2]';
  expect(artifacts[0].parts).toEqual([{ ...PARTS[2], text }, PARTS[0], PARTS[1], PARTS[3]]);
  expect((await shop.send(messageOf("large"))).artifacts[0].parts).toEqual([{ text: large[0].text }]);
});

test("one trace covers a caller's request, its children and the calls to A2A members", async () => {
  const trace = { traceparent: `00-${"a1".repeat(16)}-${"b2".repeat(8)}-01`, tracestate: "shop=1,other=2" };
  const last = await startMember("last", answerWith([{ text: "Done" }]));
  const lastsPublication = await publish("last");
  // This member forwards its parent, but no header.
  const middle = await startMember("middle", async ({ params, reply }) => {
    const metadata = { "ai.cotal.parent": params.message.metadata["ai.cotal.parent"] };
    const { artifacts } = await lastsPublication.send(messageOf("go", { metadata }));
    reply({ message: agentMessage(artifacts[0].parts) });
  });
  const seen = [];
  (await startProgram("first")).onRequest(async ({ traceparent, tracestate, ask }) => {
    seen.push({ traceparent, tracestate });
    return (await ask({ role: "middle" }, "go")).text;
  });

  const { artifacts } = await (await publish("first", trace)).send(messageOf("go"));
  expect(artifacts[0].parts).toEqual([{ text: "Done" }]);
  expect([seen[0], middle.calls[0].headers, last.calls[0].headers]).toMatchObject([trace, trace, trace]);

  await clientOf(`${origin}/a2a/last`, token, { ...trace, traceparent: "invalid" }).send(messageOf("go"));
  await (await space.session.request({ role: "last" }, "go", { traceparent: "no\nheader" })).result();
  const untraced = last.calls.slice(1).map(({ headers }) => headers["traceparent"] ?? headers["tracestate"]);
  expect(untraced).toEqual([undefined, undefined]);
});

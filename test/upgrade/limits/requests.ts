/** The limits of what is sent to a running space. */
import { expect, onTestFinished } from "vitest";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { handlesOf } from "../../../shared/delegation/client/index.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import {
  defineAction,
  defineCluster,
  defineRecord,
  defineSession,
  hostEndpoint,
  servicesOf,
  z,
} from "../../../shared/sdk/endpoint/index.ts";
import { openEndpointSession } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import type { ManagedSpace } from "../../support/spaces/managed-space.ts";
import type { Limit } from "./documented.ts";
import { KIB, justUnder, listOf } from "./inputs.ts";

/** For a limit that includes the request's envelope. */
const withinEnvelope = (bytes: number): string => justUnder(bytes - KIB);
const commandsOf = (count: number) =>
  listOf(count, (n) => ({ name: `c${n}`, class: "ephemeral", effect: "read", output: z.string() }));

/** Hosts an endpoint whose commands all have the same handler. `connect` opens a session that may call them. */
async function host(space: ManagedSpace, actor: string, cluster, { handler = async () => "done", ...options } = {}) {
  const endpoint = `com.example.${actor}`;
  await space.json("endpoint", "assign", endpoint, "--owner", "me");
  await space.json("actor", "grant", actor, "--capability", "serve");
  const clusters = [defineCluster({ urn: `${endpoint}.v1`, revision: 1, ...cluster })];
  const handlers = Object.fromEntries(cluster.commands.map(({ name }) => [name, handler]));
  const login = { servers: [space.url], credentials: signedIn({ actor, state: space.state }) };
  const hosted = await hostEndpoint(login, { endpoint, clusters, handlers, ...options });
  onTestFinished(() => hosted.drain());
  return { endpoint, hosted, connect: () => space.openStranger(actor, endpoint) };
}

async function expectRunEchoes({ session }: ManagedSpace, source: string, input: string) {
  const runs = runsOf(session);
  const { output, error } = await runs.result((await runs.start({ source, input })).runId);
  if (output !== input) throw new Error(error?.message ?? "the output differs");
}

async function sendMessage(space: ManagedSpace) {
  const text = withinEnvelope(256 * KIB);
  await (await space.openStranger("sender", "")).dm(space.session.me.id, text);
  await expect.poll(() => space.items.some((item) => item.text === text)).toBe(true);
}

async function submitAction(space: ManagedSpace) {
  const commands = [defineAction({ name: "echo", input: z.string(), output: z.string() })];
  const { endpoint, connect } = await host(space, "actions", { commands }, { handler: async (text) => text });
  const text = withinEnvelope(240 * KIB);
  const goal = await (await connect()).submit(endpoint, "echo", text);
  expect(await goal.result()).toHaveLength(text.length);
}

async function storeRecord(space: ManagedSpace) {
  const [note, event] = [
    defineRecord({ name: "note", spec: z.string(), status: z.string() }),
    { name: "noted", schema: z.string() },
  ];
  const { hosted } = await host(space, "records", { commands: [], attributes: [note], events: [event] });
  const [notes, text] = [hosted.records(note), withinEnvelope(64 * KIB)];
  await notes.setStatus(await notes.create("a", text), text);
  await hosted.emit(event, text);
  expect(await notes.get("a")).toMatchObject({ spec: text, status: text });
}

async function echoInSession(space: ManagedSpace) {
  const echo = async (session) => {
    for await (const message of session) await session.send(message);
  };
  const commands = [defineSession({ name: "echo", input: z.object({}) })];
  const { endpoint, connect } = await host(
    space,
    "sessions",
    { commands },
    { handler: (_, { accept }) => accept(echo) },
  );
  const session = await openEndpointSession(await connect(), endpoint, "echo", {});
  const text = justUnder(32 * KIB);
  await session.send(text);
  expect((await session[Symbol.asyncIterator]().next()).value).toBe(text);
  await session.close();
}

async function allowCommands(space: ManagedSpace) {
  const service = { onProposal: ({ approval }) => void approvalsOf(space.session).approve(approval) };
  const { endpoint } = await host(space, "service", { commands: commandsOf(64) }, { service });
  await servicesOf(space.session).allow(
    endpoint,
    space.session.me.id,
    listOf(24, (n) => `c${n}`),
  );
  expect((await space.run("call", endpoint, "c23", "--as", "cli")).out).toContain("done");
}

async function lendCommands(space: ManagedSpace) {
  const { endpoint, connect } = await host(space, "handles", { commands: commandsOf(32) });
  const grant = {
    endpoint,
    commands: listOf(32, (n) => ({ name: `c${n}` })),
    reads: listOf(32, (n) => `record.r${n}`),
  };
  const handle = await handlesOf(await connect()).issue({ to: space.session.me.id, grants: [grant] });
  const lent = await handlesOf(space.session).redeem(handle);
  onTestFinished(lent.close);
  expect(await lent.call(endpoint, "c31", undefined)).toMatchObject({ data: "done" });
}

/** Returns a function that sends a request to a new actor, which answers with the request's text. */
async function startEcho(space: ManagedSpace, actor: string, wait?: Promise<void>) {
  const echo = await space.openSession(signedIn({ actor, state: space.state }));
  echo.onRequest(({ text }) => wait?.then(() => text) ?? text);
  return (text: string, options = {}) => space.session.request({ agent: echo.me.id }, text, options);
}

async function sendLargestRequest(space: ManagedSpace) {
  const text = withinEnvelope(240 * KIB);
  const request = await (await startEcho(space, "largest"))(text, { timeoutMs: 7 * 86_400_000 });
  expect((await request.result()).text).toHaveLength(text.length);
}

async function fillThread(space: ManagedSpace) {
  const allSent = Promise.withResolvers<void>();
  const send = await startEcho(space, "threads", allSent.promise);
  const requests = [];
  for (let count = 0; count < 100; count += 1) requests.push(await send("next", { thread: "one" }));
  allSent.resolve();
  expect(await requests[99].result()).toMatchObject({ state: "answered" });
}

async function attachFiles(space: ManagedSpace) {
  const { name } = await space.agents.spawn({ persona: "helper", name: "reader" });
  const files = listOf(32, (n) => ({ name: `f${n}.txt`, content: String(n) }));
  const request = await space.session.request({ agent: name }, "hello", { files });
  expect(await request.result()).toMatchObject({ state: "answered" });
}

async function uploadLargestFile({ session }: ManagedSpace) {
  const size = 256 * KIB * KIB;
  const to = { kind: "dm", to: session.me.id };
  expect(await session.files.upload(new Uint8Array(size), { name: "large.bin", to })).toMatchObject({ size });
}

async function sendDeepestSchema(space: ManagedSpace) {
  const holder = await space.openSession(signedIn({ actor: "schemas", state: space.state }));
  holder.onRequest(() => ({ text: "none", value: { list: [] } }));
  // The root and its `properties` are the first two levels.
  let list: object = { type: "array" };
  for (let level = 3; level < 32; level += 1) list = { type: "array", items: list };
  const jsonSchema = { type: "object", properties: { list } };
  const request = await space.session.request({ agent: holder.me.id }, "list", { jsonSchema });
  expect(await request.result()).toMatchObject({ state: "answered", value: { list: [] } });
}

/** Sends the first request of a tree. A request has one child for each entry of its text, which is a nested JSON list. */
async function expectTreeAnswers(space: ManagedSpace, actor: string, tree: unknown[], requests: number) {
  const open = (name: string) => space.openSession(signedIn({ actor: name, state: space.state }));
  const holders = [await open(`${actor}_a`), await open(`${actor}_b`)];
  for (const [index, holder] of holders.entries())
    holder.onRequest(async ({ text, ask }) => {
      for (const child of JSON.parse(text)) await ask({ agent: holders[1 - index].me.id }, JSON.stringify(child));
      return "done";
    });
  const request = await space.session.request({ agent: holders[0].me.id }, JSON.stringify(tree));
  expect(await request.result()).toMatchObject({ state: "answered", usage: { requests } });
}

const leaves = (count: number) => listOf(count, () => []);
/** Five children have 199 children each. */
const LARGEST_TREE = listOf(5, () => leaves(199));

const [REQUESTS, PEERS] = ["guides/requests.md", "guides/peers.md"];
const STEPS = "reference/workflow-steps.md";
const VIA_SIGNAL = `await cotal.signal("topic", cotal.input, { name: "send" });
  cotal.output((await cotal.receive("topic", 0, { name: "receive" })).value);`;

export const REQUEST_LIMITS: readonly Limit<ManagedSpace>[] = [
  ["security/model.md", "256 KiB per message", sendMessage],
  [
    STEPS,
    "The JSON of the run's input or output",
    (space) => expectRunEchoes(space, "cotal.output(cotal.input);".padEnd(256 * KIB), justUnder(256 * KIB)),
  ],
  [STEPS, "of up to 200 kB each", (space) => expectRunEchoes(space, VIA_SIGNAL, justUnder(200_000))],
  [REQUESTS, "A request's text and data | 240 KiB", sendLargestRequest],
  [REQUESTS, "Open requests in a thread | 100", fillThread],
  [REQUESTS, "request or answer | 32", attachFiles],
  [
    REQUESTS,
    "`maxOpenRequests`, at most 10,000",
    (space) => space.json("task", "limits", "busy", "--max-open-requests", "10000"),
  ],
  ["reference/structured-answers.md", "nested more than 32 levels deep", sendDeepestSchema],
  [PEERS, "including the first request | 8", (space) => expectTreeAnswers(space, "deep", [[[[[[[[]]]]]]]], 8)],
  [PEERS, "or workflow turn | 200", (space) => expectTreeAnswers(space, "wide", leaves(200), 201)],
  [PEERS, "Descendants of one request | 1,000", (space) => expectTreeAnswers(space, "large", LARGEST_TREE, 1001)],
  ["guides/files.md", "a file may have 256 MiB", uploadLargestFile],
  ["guides/actions.md", "One submission | 240 KiB", submitAction],
  ["guides/records.md", "at most 64 KiB of JSON", storeRecord],
  ["guides/sessions.md", "32 KiB of JSON", echoInSession],
  ["guides/endpoints.md", "up to 192 commands", (space) => host(space, "large", { commands: commandsOf(192) })],
  ["guides/services.md", "A service can have up to 64 commands", allowCommands],
  ["guides/handles.md", "up to 32 commands and 32 reads", lendCommands],
  [
    "reference/changes.md",
    "of up to 10 MiB each",
    ({ agents }) => agents.upload("a.bin", new Uint8Array(10 * KIB * KIB)),
  ],
];

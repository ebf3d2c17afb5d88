/** An input just inside each limit that the manual states for endpoints and runs is accepted. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { handlesOf } from "../../shared/delegation/client/index.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import {
  defineAction,
  defineCluster,
  defineRecord,
  defineSession,
  hostEndpoint,
  servicesOf,
  z,
} from "../../shared/sdk/endpoint/index.ts";
import { openEndpointSession } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { KIB, justUnder, listOf, withinEnvelope } from "../support/sized-inputs.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";

let shared: ManagedSpace;

beforeAll(async () => {
  shared = await startManagedSpace({}, undefined, ["workflow"]);
});
afterAll(() => shared.stop());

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

const VIA_SIGNAL = `await cotal.signal("topic", cotal.input, { name: "send" });
  cotal.output((await cotal.receive("topic", 0, { name: "receive" })).value);`;

const LIMITS = [
  [
    "The JSON of the run's input or output",
    (space) => expectRunEchoes(space, "cotal.output(cotal.input);".padEnd(256 * KIB), justUnder(256 * KIB)),
  ],
  ["A signal of 200 kB", (space) => expectRunEchoes(space, VIA_SIGNAL, justUnder(200_000))],
  ["One submission: 240 KiB", submitAction],
  ["A record or an event of 64 KiB", storeRecord],
  ["A session's message of 32 KiB", echoInSession],
  ["An endpoint with 192 commands", (space) => host(space, "large", { commands: commandsOf(192) })],
  ["A service can have up to 64 commands", allowCommands],
  ["A handle with 32 commands and 32 reads", lendCommands],
] as const;

test.each(LIMITS)("%s", async (_limit, useLargestInput) => {
  await expect(Promise.try(useLargestInput, shared)).resolves.not.toThrow();
});

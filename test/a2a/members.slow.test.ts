/** Published managed agents: A2A members that ask each other, and callers that share a conversation. */
import { SendMessageRequest, TaskState } from "@a2a-js/sdk";
import { ClientFactory, JsonRpcTransportFactory } from "@a2a-js/sdk/client";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startA2aServer } from "../agents/a2a/server.ts";
import { matching } from "../support/programs/cli.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";
import { clientOf, issueToken, messageOf, startListener } from "./support.ts";

const PARENT = "ai.cotal.parent";
const POLL = { timeout: 60_000 };

let space: ManagedSpace;
let url: string;
let token: string;

beforeAll(async () => {
  space = await startManagedSpace();
  [token] = await Promise.all([issueToken(space, "relay"), issueToken(space, "other")]);
  await publish("nobody", "--role", "nobody", "--caller", "relay");
  const listener = await startListener(space.state);
  space.defer(async () => {
    await listener.kill();
  });
  ({ url } = listener);
});
afterAll(() => space.stop());

/** Returns the warnings. */
async function publish(...args: string[]): Promise<string[]> {
  const { code, err } = await space.run("agent", "publish", ...args);
  expect(code).toBe(0);
  return err.split("\n").filter((line) => line.startsWith("Warning"));
}

/** Sends a message with the official client, and returns the answer or what went wrong. */
async function askPublication(name: string, text: string, metadata: object): Promise<string> {
  const { headers } = clientOf(url, token);
  const transport = new JsonRpcTransportFactory({ fetchImpl: (input, init) => fetch(input, { ...init, headers }) });
  try {
    const client = await new ClientFactory({ transports: [transport] }).createFromUrl(`${url}/${name}/`);
    const task = await client.sendMessage(SendMessageRequest.fromJSON({ message: messageOf(text, { metadata }) }));
    const isAnswered = task.status.state === TaskState.TASK_STATE_COMPLETED;
    return isAnswered ? task.artifacts[0].parts[0].content.value : "no answer";
  } catch (error) {
    return String(error);
  }
}

describe("two members that ask each other through publications", () => {
  let count = 0;

  /**
   * For `relay N`, each asks the other `relay N+1`, or `hold` at the level `holdAt`. With `holdAt`, a level ends only when
   * it is cancelled. It would otherwise complete as soon as its child is cancelled, which can be before its own cancellation.
   */
  async function startPair({ forwards = false, holdAt = Infinity, fields = [] as string[], flags = [] as string[] }) {
    const names = [`ping${(count += 1)}`, `pong${count}`];
    const parents: string[] = [];
    let waitingLevels = 0;
    const servers = await Promise.all(
      names.map(async (name, index) => {
        const server = await startA2aServer();
        space.defer(async () => server.stop());
        server.hooks.relay = async (level, metadata) => {
          const next = Number(level) + 1;
          parents.push(metadata[PARENT]);
          const forwarded = forwards ? { [PARENT]: metadata[PARENT] } : {};
          waitingLevels += 1;
          const answer = await askPublication(names[1 - index], next === holdAt ? "hold" : `relay ${next}`, forwarded);
          waitingLevels -= 1;
          return holdAt === Infinity ? answer : new Promise(() => undefined);
        };
        space.writePersona(name, "agent: a2a", `url: ${server.url}`, ...fields);
        await space.agents.spawn({ persona: name, name });
        await publish(name, "--agent", name, "--caller", "relay", ...flags);
        return server;
      }),
    );
    const send = (agent: string, text: string, options = {}) => space.session.request({ agent }, text, options);
    const executions = () => servers.flatMap(({ seen }) => seen.executions);
    return {
      names,
      parents,
      executions,
      waitingLevels: () => waitingLevels,
      cancels: () => servers[0].seen.cancels + servers[1].seen.cancels,
      start: (options = {}) => send(names[0], "relay 1", options),
      expectBothServe: async () => {
        const results = await Promise.all(names.map(async (name) => (await send(name, "hello")).result()));
        expect(results).toMatchObject(Array(2).fill({ state: "answered", text: "hello;" }));
      },
      despawn: () => Promise.all(names.map((name) => space.agents.despawn(name))),
    };
  }

  test("with the parent forwarded, stop at 8 levels, and a parent that is not open is refused", async () => {
    const { names, parents, executions, start, expectBothServe, despawn } = await startPair({ forwards: true });
    expect(await (await start()).result()).toMatchObject({
      state: "answered",
      text: matching(/requests can be nested 8 deep/),
      usage: { requests: 8 },
    });
    // A forwarded value would follow the text, as a line of JSON.
    expect(executions().toSorted()).toEqual([1, 2, 3, 4, 5, 6, 7, 8].map((level) => `relay ${level}`));

    const client = clientOf(`${url}/${names[0]}`, token);
    const sendFor = (parent: unknown) => client.send(messageOf("late", { metadata: { [PARENT]: parent } }));
    const ended = { code: -32004, message: matching(/ai.cotal.parent: .* has ended as answered/) };
    expect(await sendFor(parents[0])).toMatchObject(ended);
    expect(
      await client.call("SendMessage", { message: messageOf("late"), metadata: { [PARENT]: parents[0] } }),
    ).toMatchObject(ended);
    await expect(client.stream(messageOf("late", { metadata: { [PARENT]: parents[0] } })).next()).rejects.toThrow(
      "has ended",
    );
    expect(await sendFor(parents[0].slice(0, -16) + "0".repeat(16))).toMatchObject({
      code: -32602,
      message: matching(/not a stored request/),
    });
    for (const malformed of ["", "a.b/c", `${parents[0]}/`, 17, null, { id: parents[0] }])
      expect(await sendFor(malformed)).toMatchObject({
        code: -32602,
        message: matching(/ai.cotal.parent is malformed/),
      });
    expect(executions()).not.toContain("late");
    await expectBothServe();
    await despawn();
  });

  test("with the parent forwarded, all stop when the root is cancelled or expires", async () => {
    const pair = await startPair({ forwards: true, holdAt: 6 });
    const { executions, waitingLevels, cancels, start, expectBothServe, despawn } = pair;
    const root = await start();
    await expect.poll(executions, POLL).toContain("hold");
    expect(await root.cancel()).toMatchObject({ state: "cancelled", usage: { requests: 6 } });
    await expect.poll(cancels, POLL).toBe(6);

    expect(await (await start({ timeoutMs: 3000 })).result()).toMatchObject({ state: "expired" });
    await expect.poll(waitingLevels, POLL).toBe(0);
    const runningLevels = () => executions().length - cancels();
    await expect.poll(runningLevels, POLL).toBe(0);
    expect(cancels()).toBeGreaterThan(6);
    await expectBothServe();
    await despawn();
  });

  test.each([
    ["--max-open", /you already have 1 open/, 3],
    ["--rate", /429|1 calls per minute/, 1],
  ])("without forwarding, stop at %s", async (flag, refusal, nextLevels) => {
    const { executions, start, expectBothServe, despawn } = await startPair({ flags: [flag, "1"] });
    expect(await (await start()).result()).toMatchObject({ state: "answered", text: matching(refusal) });
    expect(executions()).toHaveLength(3);
    await expectBothServe();
    await (await start()).result();
    expect(executions().length).toBeGreaterThanOrEqual(5 + nextLevels);
    await despawn();
  });

  test("without forwarding or such a limit, fill all slots, outlive their root, and end when one is unpublished", async () => {
    const fields = ["maxConcurrentTurns: 2", "stallTimeout: 3s"];
    const { names, executions, cancels, start, expectBothServe, despawn } = await startPair({ fields });
    expect(await (await start()).result()).toMatchObject({ state: "failed", text: matching(/stallTimeout/) });
    // Each timeout frees a slot, which the next level takes.
    await expect.poll(executions, POLL).toContain("relay 7");
    expect(cancels()).toBeGreaterThanOrEqual(3);
    await expectBothServe();

    await space.json("agent", "unpublish", names[0]);
    const states = () => Promise.all(names.map(async (name) => (await space.agents.get(name)).state));
    await expect.poll(states, POLL).toEqual(["idle", "idle"]);
    await expectBothServe();
    await despawn();
  });
});

/** A user's endpoint in a real space: registration, calls, renewal and takeover. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import {
  type Host,
  type HostedEndpoint,
  defineCluster,
  handlersOf,
  hostEndpoint,
} from "../../shared/sdk/endpoint/index.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import type { CallTarget } from "../../shared/endpoints/client/call-target.ts";
import { eventually, matching } from "../support/programs/cli.ts";
import { startHosted } from "./support/hosted-process.ts";
import { failure } from "../support/refusal.ts";
import type { Sessions, TestSession } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const ENDPOINT = "com.example.echo";
const SERVE_SECONDS = 6;

const ECHO = defineCluster({
  urn: "com.example.echo.v1",
  revision: 1,
  commands: [
    {
      name: "say",
      class: "ephemeral",
      effect: "read",
      input: z.strictObject({ text: z.string().max(100) }),
      output: z.strictObject({ text: z.string(), by: z.string() }),
    },
    {
      name: "note",
      class: "ephemeral",
      effect: "write",
      modes: ["self", "owner"],
      input: z.strictObject({ text: z.string() }),
      output: z.strictObject({ about: z.string() }),
    },
  ],
});

let space: TestSpace;
let sessions: Sessions;
let caller: TestSession;
let served: string;

/** A process of the service; `by` tells its answers from another's. */
async function hosting(by: string, more: Partial<HostedEndpoint> = {}, file = served): Promise<Host> {
  const host = await start(by, more, file);
  onTestFinished(() => host.drain());
  return host;
}

function start(by: string, more: Partial<HostedEndpoint> = {}, file = served): Promise<Host> {
  return hostEndpoint(
    { servers: [space.url], credentials: { kind: "static", text: file } },
    {
      endpoint: ENDPOINT,
      clusters: [ECHO],
      handlers: handlersOf(ECHO, {
        say: async ({ text }) => ({ text, by }),
        note: async (_, { from }) => ({ about: from }),
      }),
      ...more,
    },
  );
}

const say = async (text: string, options = {}) =>
  (await caller.endpoints.call(ENDPOINT, "say", { text }, options)).data;
const aimAt = ({ me }: TestSession) => ({ mode: "owner", ...me.principal, lifecycleUid: me.uid }) as const;
const note = (target: CallTarget, by = caller) => by.endpoints.call(ENDPOINT, "note", { text: "x" }, { target });

beforeAll(async () => {
  space = await startSpace({ env: { COTAL_PROVISIONER_SERVE_SECONDS: String(SERVE_SECONDS) } });
  sessions = space.sessions;
  served = (await space.mint({ actor: "echo", capabilities: ["serve"] })).text;
  await space.call("endpoint-assign", { endpoint: ENDPOINT, owner: "acme" });
  // A capability resolves only after the first registration.
  await (await start("first")).drain();
  caller = await sessions.minted({ actor: "caller", owner: "other", capabilities: [ENDPOINT, `${ENDPOINT}@all`] });
});
afterAll(() => space.stop());

describe("serving", () => {
  test("PI.07 W132.03 the registered handler answers, with the target from the subject", async () => {
    const host = await hosting("a");
    expect(await say("hello")).toEqual({ text: "hello", by: "a" });
    const noted = await caller.endpoints.call(ENDPOINT, "note", { text: "x" }, { target: { mode: "self" } });
    expect(noted).toMatchObject({ data: { about: caller.me.id }, instanceId: host.instanceId, epoch: 1 });
  });

  test("W131.15 PA.08 each start is an instance of its own; the registry shows both, and says which has stopped", async () => {
    const a = await hosting("a");
    const b = await hosting("b");
    expect(a.instanceId).not.toBe(b.instanceId);
    await a.drain();
    const states = async () =>
      new Map((await caller.endpoints.endpoints(ENDPOINT)).map(({ instanceId, state }) => [instanceId, state]));
    const found = await eventually(
      states,
      (all) => all.get(a.instanceId) === "stopped" && all.get(b.instanceId) === "ready",
    );
    expect(found.get(b.instanceId)).toBe("ready");
    expect(await say("x")).toEqual({ text: "x", by: "b" });
  });

  test("W131.07 repeated credential renewals interrupt no call", async () => {
    const troubles: unknown[] = [];
    await hosting("a", { onTrouble: (error) => troubles.push(error) });
    const until = Date.now() + 2.5 * SERVE_SECONDS * 1000;
    let calls = 0;
    while (Date.now() < until) {
      expect(await say(String(calls))).toEqual({ text: String(calls), by: "a" });
      calls += 1;
      await sleep(2);
    }
    expect(troubles).toEqual([]);
    expect(calls).toBeGreaterThan(100);
  });

  test("W135.07 every instance answers a scatter, under the capability for it", async () => {
    const [a, b] = [await hosting("a"), await hosting("b")];
    const answers = await caller.endpoints.scatter(ENDPOINT, "say", { text: "all" });
    const by = answers.answers.map(({ instanceId }) => instanceId);
    expect(by.toSorted()).toEqual(expect.arrayContaining([a.instanceId, b.instanceId].toSorted()));
  });
});

describe("rejections", () => {
  test("W132.16 an unassigned name or another owner's", async () => {
    const stranger = (await space.mint({ actor: "thief", owner: "thieves", capabilities: ["serve"] })).text;
    expect(await failure(hosting("t", {}, stranger))).toMatchObject({ code: ErrorCode.PermissionDenied });
    expect(await failure(hosting("a", { endpoint: "com.example.nobody" }))).toMatchObject({
      code: ErrorCode.PermissionDenied,
      next: matching(/cotal endpoint assign/),
    });
    const again = space.call("endpoint-assign", { endpoint: ENDPOINT, owner: "thieves" });
    expect(await failure(again)).toMatchObject({ code: ErrorCode.AlreadyExists });
    await space.call("endpoint-assign", { endpoint: ENDPOINT, owner: "acme" });
  });

  test("W132.01 single-label names are reserved", async () => {
    for (const endpoint of ["provisioner", "echo"]) {
      expect(await failure(hosting("a", { endpoint }))).toMatchObject({ code: ErrorCode.PermissionDenied });
    }
  });

  test("W132.16 without the capability the broker refuses the registration", async () => {
    const plain = (await space.mint({ actor: "plain" })).text;
    expect(await failure(hosting("p", {}, plain))).toMatchObject({ code: ErrorCode.PermissionDenied });
  });

  test("W131.15 an instance that is not one's own can't be taken over", async () => {
    const instanceId = "z".repeat(26);
    expect(await failure(hosting("a", { instanceId }))).toMatchObject({ code: ErrorCode.NotFound });
  });
});

test("W133.08 PI.07 a guard runs just before the handler, and its rejections are not executed", async () => {
  const asked: unknown[] = [];
  let ran = 0;
  await hosting("guarded", {
    guard: async (command, args, { from }) => {
      asked.push([command, args, from]);
      throw new CotalError(ErrorCode.PermissionDenied, "not today");
    },
    handlers: handlersOf(ECHO, {
      say: async ({ text }) => ({ text, by: String((ran += 1)) }),
      note: async (_, { from }) => ({ about: from }),
    }),
  });
  expect(await failure(say("x"))).toMatchObject({ code: ErrorCode.PermissionDenied, outcome: "not-executed" });
  expect([asked, ran]).toEqual([[["say", { text: "x" }, caller.me.id]], 0]);
  // Invalid arguments never reach the guard.
  const bad = caller.endpoints.call(ENDPOINT, "say", { text: "y".repeat(101) });
  expect(await failure(bad)).toMatchObject({ code: ErrorCode.BadRequest });
  expect(asked).toHaveLength(1);
});

describe("targets", () => {
  test("more calls at once than the provisioner checks for one actor all run", async () => {
    await hosting("a");
    const callers = await Promise.all(
      ["a", "b", "c", "d", "e"].map((actor) => sessions.minted({ actor, owner: "many", capabilities: [ENDPOINT] })),
    );
    const calls = callers.flatMap((one) => Array.from({ length: 12 }, () => note(aimAt(one), one)));
    await expect(Promise.all(calls)).resolves.toHaveLength(60);
  });

  test("a host's own check replaces the default", async () => {
    await hosting("a", {
      checkTarget: async ({ actor }) => {
        if (actor !== "known") throw new CotalError(ErrorCode.NotFound, "no such actor");
      },
    });
    await expect(note({ ...aimAt(caller), actor: "known" })).resolves.toBeDefined();
    expect((await failure(note(aimAt(caller)))).code).toBe(ErrorCode.NotFound);
  });
});

describe("W132.13 a call that is bound to one incarnation", () => {
  test("is executed at most once, and by that one alone, however the class rail splits the calls", async () => {
    const ran = new Map<string, string[]>();
    const counting = (by: string) =>
      handlersOf(ECHO, {
        say: async ({ text }) => {
          ran.set(text, [...(ran.get(text) ?? []), by]);
          return { text, by };
        },
        note: async (_, { from }) => ({ about: from }),
      });
    const a = await hosting("a", { handlers: counting("a") });
    await hosting("b", { handlers: counting("b") });
    const bind = { instanceId: a.instanceId, epoch: a.epoch };
    const calls = Array.from({ length: 200 }, async (_, n) => {
      const text = `bound ${n}`;
      try {
        await caller.endpoints.call(ENDPOINT, "say", { text }, { bind });
        return { text, outcome: "answered" };
      } catch (thrown) {
        return { text, outcome: (thrown as CotalError).outcome };
      }
    });
    const ended = await Promise.all(calls);
    const ranFor = ({ text }: { readonly text: string }) => ran.get(text) ?? [];
    expect(ended.filter(({ outcome }) => outcome === "answered").map(ranFor)).toEqual(
      ended.filter(({ outcome }) => outcome === "answered").map(() => ["a"]),
    );
    const refused = ended.filter(({ outcome }) => outcome !== "answered");
    expect(refused.length).toBeGreaterThan(0);
    expect(refused.map(({ outcome }) => outcome)).toEqual(refused.map(() => "not-executed"));
    expect(refused.flatMap(ranFor)).toEqual([]);
  });
});

describe("while no instance is running", () => {
  const NOT_EXECUTED = { code: ErrorCode.Unavailable, outcome: "not-executed" };

  test("a caller's first call waits for one, unless it has turned retries off", async () => {
    const newcomer = await sessions.minted({ actor: "newcomer", owner: "other", capabilities: [ENDPOINT] });
    const call = (options = {}) => newcomer.endpoints.call(ENDPOINT, "say", { text: "hello" }, options);

    const waiting = call({ deadlineMs: 60_000 });
    expect(await failure(call({ deadlineMs: 60_000, retry: false }))).toMatchObject(NOT_EXECUTED);
    await hosting("new");

    expect(await waiting).toMatchObject({ data: { text: "hello", by: "new" } });
  });

  test("a write waits for the instance that replaces the one it knows", async () => {
    const old = await hosting("old");
    await note({ mode: "self" });
    await old.drain();

    const waiting = note({ mode: "self" });
    expect(await failure(say("x", { retry: false }))).toMatchObject(NOT_EXECUTED);
    const { instanceId } = await hosting("new");

    expect(await waiting).toMatchObject({ instanceId });
  });

  test.each([undefined, true])(
    "a call whose signal has aborted is not sent to the next one (retry: %s)",
    async (retry) => {
      const stopping = new AbortController();
      const stopped = failure(say("x", { deadlineMs: 60_000, retry, signal: stopping.signal }));
      const waiting = say("x", { deadlineMs: 60_000, retry, signal: new AbortController().signal });
      await failure(say("x", { retry: false }));

      stopping.abort();
      expect(await stopped).toMatchObject(NOT_EXECUTED);
      await hosting("new");

      expect(await waiting).toEqual({ text: "x", by: "new" });
    },
  );

  test("a handler's call waits for one only until its request is cancelled", async () => {
    const agent = await sessions.minted({ actor: "agent", owner: "other", capabilities: [ENDPOINT] });
    const calls = new Map<string, Promise<unknown>>();
    agent.onRequest(
      async ({ text, call }) => {
        calls.set(text, call(ENDPOINT, "say", { text }, { deadlineMs: 60_000 }));
        await calls.get(text);
        return "said";
      },
      { concurrency: 2 },
    );
    const cancelled = await caller.request({ agent: agent.me.id }, "cancelled");
    const kept = await caller.request({ agent: agent.me.id }, "kept");
    await expect.poll(() => calls.size, { timeout: 20_000 }).toBe(2);

    await cancelled.cancel();
    expect(await failure(calls.get("cancelled"))).toMatchObject(NOT_EXECUTED);
    await hosting("new");

    expect(await kept.result()).toMatchObject({ text: "said" });
  });

  test("a call that finds none before its deadline has not run", async () => {
    expect(await failure(say("x", { deadlineMs: 3000 }))).toMatchObject(NOT_EXECUTED);
  });
});

describe("W133.08 calls to a killed server have accurate outcomes", () => {
  const WORK = "com.example.work";
  let worker: TestSession;
  beforeAll(async () => {
    await space.call("endpoint-assign", { endpoint: WORK, owner: "acme" });
    const first = await startHosted(space.url, served, WORK);
    await first.kill();
    worker = await sessions.minted({ actor: "worker", owner: "other", capabilities: [WORK] });
  });
  const ask = (id: string) => worker.endpoints.call(WORK, "do", { id }, { deadlineMs: 1500 });

  test("before the handler: no responders, not executed", async () => {
    const server = await startHosted(space.url, served, WORK);
    onTestFinished(() => server.kill());
    await worker.endpoints.resolve(WORK, "do");
    await server.kill();
    // Until the broker has noticed the closed socket, it still routes calls there.
    await expect.poll(() => worker.endpoints.liveness(WORK, server.instanceId)).toBe("gone");
    expect(await failure(ask("early"))).toMatchObject({ code: ErrorCode.Unavailable, outcome: "not-executed" });
    expect(server.begun).toEqual([]);
  });

  test("during the handler: deadline exceeded, outcome unknown", async () => {
    const server = await startHosted(space.url, served, WORK);
    onTestFinished(() => server.kill());
    const begins = server.begins();
    const pending = failure(ask("midway"));
    await begins;
    await server.kill();
    expect(await pending).toMatchObject({ code: ErrorCode.DeadlineExceeded, outcome: "unknown" });
    expect(server.begun).toEqual(["midway"]);
  });

  test("after the handler: the reply is valid", async () => {
    const server = await startHosted(space.url, served, WORK);
    onTestFinished(() => server.kill());
    const begins = server.begins();
    const pending = ask("late");
    await begins;
    server.go();
    expect(await pending).toMatchObject({ data: { id: "late" } });
    await server.kill();
    expect(server.begun).toEqual(["late"]);
  });
});

describe("W131.07 a takeover", () => {
  test("stops the predecessor, then advances the epoch", async () => {
    const before = await hosting("before");
    const coming = hosting("after", { instanceId: before.instanceId });
    // Its gate is frozen, so it cannot renew and stops.
    expect(await before.closed).toMatchObject({ code: ErrorCode.Expired });
    const host = await coming;
    expect(host).toMatchObject({ instanceId: before.instanceId, epoch: 2 });
    expect(await say("x")).toEqual({ text: "x", by: "after" });
    expect(await caller.endpoints.call(ENDPOINT, "say", { text: "y" })).toMatchObject({ epoch: 2 });
  });
});

describe("in an open space", () => {
  let open: TestSpace;
  let people: Sessions;
  beforeAll(async () => {
    open = await startSpace({ auth: "open" });
    people = open.sessions;
  });
  afterAll(async () => {
    await people.closeAll();
    await open.stop();
  });
  const host = (by: string, instanceId?: string) =>
    hostEndpoint(
      { servers: [open.url], space: "main", credentials: { kind: "open", actor: "echo" } },
      {
        endpoint: ENDPOINT,
        clusters: [ECHO],
        handlers: handlersOf(ECHO, {
          say: async ({ text }) => ({ text, by }),
          note: async (_, { from }) => ({ about: from }),
        }),
        ...(instanceId === undefined ? {} : { instanceId }),
      },
    );

  test("PA.08 anyone can serve an unreserved name, and re-registering advances the epoch", async () => {
    const one = await host("one");
    const bob = await people.open("bob");
    expect(await bob.endpoints.call(ENDPOINT, "say", { text: "x" })).toMatchObject({ data: { by: "one" }, epoch: 1 });
    await expect(note(aimAt(bob), bob)).resolves.toBeDefined();
    await one.drain();
    const two = await host("two", one.instanceId);
    expect(two).toMatchObject({ instanceId: one.instanceId, epoch: 2 });
    expect(await bob.endpoints.call(ENDPOINT, "say", { text: "x" })).toMatchObject({ data: { by: "two" }, epoch: 2 });
    await two.drain();
  });
});

describe("during a daemon outage", () => {
  test("W131.07 keeps serving without the provisioner and renews when it returns", async () => {
    // A renewal starts halfway through the lifetime, and waits 3 seconds for a restart before it reports a failure. By
    // then a credential of SERVE_SECONDS may have expired.
    const lifetimeSeconds = 20;
    await space.provisioner.kill("SIGTERM");
    const issuer = await space.anotherProvisioner({ COTAL_PROVISIONER_SERVE_SECONDS: String(lifetimeSeconds) });
    const troubles: CotalError[] = [];
    const host = await hosting("a", { onTrouble: (error) => troubles.push(error) });
    const firstCredentialExpired = sleep((lifetimeSeconds + 1) * 1000);
    expect(await say("x")).toMatchObject({ by: "a" });
    await issuer.kill();
    await eventually(
      () => Promise.resolve(troubles.length),
      (count) => count > 0,
    );
    expect(await say("y")).toMatchObject({ by: "a" });
    await space.provisioner.restart();
    await Promise.all([firstCredentialExpired, sleep(SERVE_SECONDS * 1000)]);
    expect(await say("z")).toMatchObject({ by: "a" });
    expect(troubles[0]).toMatchObject({ code: matching(/unavailable|deadline-exceeded/) });
    await host.drain();
    expect(await host.closed).toBeUndefined();
  });

  test("W134.01 calls have no responders once the credential expires, and recover afterwards", async () => {
    const host = await hosting("a");
    await space.provisioner.kill();
    await sleep((SERVE_SECONDS + 3) * 1000);
    expect(await failure(say("x", { retry: false }))).toMatchObject({
      code: ErrorCode.Unavailable,
      outcome: "not-executed",
    });
    await space.provisioner.restart();
    const said = await eventually(
      () => say("y").catch(() => undefined),
      (answer) => answer !== undefined,
      40_000,
    );
    expect(said).toMatchObject({ by: "a" });
    await host.drain();
    expect(await host.closed).toBeUndefined();
  });
});

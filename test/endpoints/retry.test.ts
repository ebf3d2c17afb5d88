/** Retry rules (§13.8). A write is retried only if it is known not to have run. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { ENDPOINT, SPACE, type TestCaller, callerOn, contract } from "./support/clerk.ts";
import {
  type Behaviour,
  type Foreign,
  NOTHING,
  artifactsOf,
  startForeign,
  startReads,
} from "../support/endpoints/foreign-endpoint.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { failure } from "../support/refusal.ts";
import { connectToBroker } from "../support/endpoints/desk.ts";

let broker: TestBroker;
let requester: Connection;
let server: Connection;
let foreign: Foreign;
let caller: TestCaller;
let behaviour: Behaviour = () => NOTHING;

/** A fake clock that advances only on sleep and records the delays. */
let slept: number[] = [];
let jitter = 1;

beforeAll(async () => {
  broker = await startBroker();
  requester = await connectToBroker(broker.url, "requester");
  server = await connectToBroker(broker.url, "server");
  await startReads(server.nc, SPACE, { artifacts: artifactsOf(contract), endpoints: [] });
  foreign = await startForeign({
    nc: server.nc,
    space: SPACE,
    endpoint: ENDPOINT,
    contract,
    commands: { look: (received) => behaviour(received), put: (received) => behaviour(received) },
  });
});
beforeEach(() => {
  slept = [];
  jitter = 1;
  let passed = 0;
  caller = callerOn(requester.nc, requester.inboxPrefix, {
    clock: {
      now: () => passed,
      sleep: (ms) => {
        slept.push(ms);
        passed += ms;
        return Promise.resolve();
      },
      jitter: () => jitter,
    },
  });
});
afterEach(() => {
  behaviour = () => NOTHING;
});
afterAll(async () => {
  await requester.close();
  await server.close();
  await broker.stop();
});

const count = (command: string): number => foreign.received.filter(({ subject }) => subject.command === command).length;

/** Fails with this error the given number of times, then succeeds. */
function refusing(times: number, error: object, data: unknown): Behaviour {
  let refused = 0;
  return ({ answer }) => {
    if (refused >= times) return data;
    refused += 1;
    answer({ ok: false, error: { message: "no", ...error } });
    return NOTHING;
  };
}

describe("backoff", () => {
  test("PD.01: doubles from 250 ms to 15 s, within the deadline", async () => {
    behaviour = refusing(1000, { code: "resource-exhausted", outcome: "not-executed" }, null);
    const asked = caller.client.call(ENDPOINT, "put", { at: "x" }, { retry: true, deadlineMs: 100_000 });
    expect((await failure(asked)).code).toBe("resource-exhausted");
    expect(slept).toEqual([250, 500, 1000, 2000, 4000, 8000, 15_000, 15_000, 15_000, 15_000, 15_000]);
  });

  test.each([0, 0.5, 0.999])("PD.01: full jitter scales each delay by the random value %d", async (draw) => {
    jitter = draw;
    behaviour = refusing(4, { code: "unavailable", outcome: "not-executed" }, null);
    await caller.client.call(ENDPOINT, "put", { at: "x" }, { retry: true });
    expect(slept).toEqual([250, 500, 1000, 2000].map((ceiling) => Math.floor(ceiling * draw)));
  });

  test("PD.01: a retry carries the remaining deadline", async () => {
    behaviour = refusing(2, { code: "unavailable", outcome: "not-executed" }, null);
    const from = foreign.received.length;
    await caller.client.call(ENDPOINT, "put", { at: "x" }, { retry: true, deadlineMs: 10_000 });
    const puts = foreign.received.slice(from).filter(({ subject }) => subject.command === "put");
    expect(puts.map(({ request }) => request.deadlineMs)).toEqual([10_000, 9750, 9250]);
    // Each attempt was answered, so the next one uses its nonce again.
    expect(new Set(puts.map(({ subject }) => subject.nonce)).size).toBe(1);
  });

  test("PD.01: the default deadline is 15 s", async () => {
    behaviour = () => null;
    await caller.client.call(ENDPOINT, "put", { at: "x" });
    expect(foreign.received.at(-1)?.request.deadlineMs).toBe(15_000);
  });

  test("retries are opt-in", async () => {
    behaviour = refusing(1, { code: "unavailable", outcome: "not-executed" }, null);
    const before = count("put");
    expect((await failure(caller.client.call(ENDPOINT, "put", { at: "x" }))).code).toBe("unavailable");
    expect(count("put")).toBe(before + 1);
  });
});

describe("retryable failures", () => {
  test("PA.02: does not retry a write whose reply was lost", async () => {
    let ran = 0;
    behaviour = () => {
      ran += 1;
      return NOTHING;
    };
    await caller.client.resolve(ENDPOINT, "put");
    const lost = caller.client.call(ENDPOINT, "put", { at: "x" }, { retry: true, deadlineMs: 400, attemptMs: 50 });
    expect(await failure(lost)).toMatchObject({ code: "deadline-exceeded", outcome: "unknown" });
    await requester.nc.flush();
    await server.nc.flush();
    expect(ran).toBe(1);
    expect(slept).toEqual([]);
  });

  test("PA.02: retries a read whose reply was lost", async () => {
    let ran = 0;
    behaviour = () => {
      ran += 1;
      return ran < 3 ? NOTHING : { seen: "third" };
    };
    await caller.client.resolve(ENDPOINT, "look");
    // The third attempt must not time out on a busy machine.
    const { ask } = caller.transport;
    const attempts = vi
      .spyOn(caller.transport, "ask")
      .mockImplementation((request, ms) => ask(request, slept.length < 2 ? ms : 20_000));
    const asked = caller.client.call(
      ENDPOINT,
      "look",
      { at: "x" },
      { retry: true, deadlineMs: 10_000, attemptMs: 100 },
    );
    expect((await asked).data).toEqual({ seen: "third" });
    expect(ran).toBe(3);
    expect(attempts.mock.calls.map(([, ms]) => ms)).toEqual([100, 100, 100]);
  });

  test.each([
    { command: "put", outcome: "not-executed", tries: 3 },
    { command: "put", outcome: "unknown", tries: 1 },
    { command: "put", outcome: undefined, tries: 1 },
    { command: "put", outcome: "executed", tries: 1 },
    { command: "look", outcome: "not-executed", tries: 3 },
    { command: "look", outcome: "unknown", tries: 3 },
    { command: "look", outcome: "executed", tries: 1 },
  ])(
    "PA.02: unavailable with the outcome $outcome: $command is tried $tries times",
    async ({ command, outcome, tries }) => {
      const said = outcome === undefined ? {} : { outcome };
      behaviour = refusing(2, { code: "unavailable", ...said }, command === "put" ? null : { seen: "x" });
      const before = count(command);
      const asked = caller.client.call(ENDPOINT, command, { at: "x" }, { retry: true });
      const [settled] = await Promise.allSettled([asked]);
      expect(settled.status).toBe(tries === 3 ? "fulfilled" : "rejected");
      expect(count(command)).toBe(before + tries);
    },
  );

  test.each(["permission-denied", "conflict", "bad-request", "internal", "not-found", "failed-precondition"])(
    "PA.02: never retries %s, whatever its outcome",
    async (code) => {
      behaviour = refusing(1, { code, outcome: "not-executed" }, { seen: "x" });
      const before = count("look");
      expect((await failure(caller.client.call(ENDPOINT, "look", { at: "x" }, { retry: true }))).code).toBe(code);
      expect(slept).toEqual([]);
      expect(count("look")).toBeLessThanOrEqual(before + 2);
    },
  );

  test("W134.01: an endpoint that starts during backoff is called once", async () => {
    let late: Foreign | undefined;
    let ran = 0;
    const waiting = callerOn(requester.nc, requester.inboxPrefix, {
      clock: {
        jitter: () => 0.5,
        sleep: async () => {
          late ??= await startForeign({
            nc: server.nc,
            space: SPACE,
            endpoint: "com.acme.late",
            contract,
            commands: { put: () => ((ran += 1), null) },
          });
        },
      },
    });
    await waiting.client.call("com.acme.late", "put", { at: "x" }, { retry: true });
    expect(ran).toBe(1);
    await late?.stop();
  });
});

test.each([
  { lookupMs: 999, sent: 1, outcome: "unknown" },
  { lookupMs: 1001, sent: 0, outcome: "not-executed" },
])(
  "after a lookup of $lookupMs ms, a write with a deadline of 1000 ms is $outcome",
  async ({ lookupMs, sent, outcome }) => {
    let now = 0;
    const { client } = callerOn(requester.nc, requester.inboxPrefix, { clock: { now: () => now } });
    const puts = () => foreign.received.filter(({ request }) => request.op.command === "put").length;
    const before = puts();

    const failed = failure(client.call(ENDPOINT, "put", { at: "x" }, { deadlineMs: 1000 }));
    now = lookupMs;

    expect(await failed).toMatchObject({ code: "deadline-exceeded", outcome });
    await Promise.all([requester.nc.flush(), server.nc.flush()]);
    await expect.poll(puts).toBe(before + sent);
  },
);

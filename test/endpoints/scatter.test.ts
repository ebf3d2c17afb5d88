/** How a scatter classifies instances and replies (§13.5). */
import { randomBytes } from "node:crypto";
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { generateLifecycleUid } from "../../shared/core/contract/principals.ts";
import { ENDPOINT, SPACE, type TestCaller, callerOn, contract } from "./support/clerk.ts";
import {
  type Behaviour,
  type Foreign,
  NOTHING,
  type RegistryData,
  artifactsOf,
  startForeign,
  startReads,
} from "../support/endpoints/foreign-endpoint.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { failure } from "../support/refusal.ts";
import { until } from "../support/until.ts";
import { connectToBroker } from "../support/endpoints/desk.ts";

/** Timers that the tests fire themselves, so that replies arrive in time even on a busy machine. */
const DEADLINE_MS = 60_000;
const GRACE_MS = 50_000;

let broker: TestBroker;
let requester: Connection;
let server: Connection;
let caller: TestCaller;
let instances: Foreign[] = [];
const told: RegistryData = { artifacts: artifactsOf(contract), endpoints: [] };

const start = (behaviour: Behaviour = () => ({ seen: "x" })): Promise<Foreign> =>
  startForeign({ nc: server.nc, space: SPACE, endpoint: ENDPOINT, contract, commands: { look: behaviour } });

/** Registers and starts this many instances. */
async function startAll(...behaviours: readonly (Behaviour | undefined)[]): Promise<Foreign[]> {
  instances = await Promise.all(behaviours.map((behaviour) => start(behaviour)));
  told.endpoints = instances.map((instance) => instance.entry());
  return instances;
}

const ids = (list: readonly { readonly instanceId: string }[]): string[] =>
  list.map(({ instanceId }) => instanceId).toSorted();
const ask = (deadlineMs = 5000) => caller.client.scatter(ENDPOINT, "look", { at: "x" }, { deadlineMs });

/** Waits until the caller has every reply that was sent so far. */
async function flushReplies(): Promise<void> {
  await server.nc.flush();
  await requester.nc.flush();
}

/** Starts a scatter and waits until every instance has handled it. `fire` runs its timer of the given length early. */
async function startScatter(options: { readonly graceMs?: number } = {}) {
  const timers = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => timers.mockRestore());
  // With a stopped clock, the deadline's timer is set to exactly DEADLINE_MS.
  const { client } = callerOn(requester.nc, requester.inboxPrefix, { clock: { now: () => 0 } });
  const pending = client.scatter(ENDPOINT, "look", { at: "x" }, { deadlineMs: DEADLINE_MS, ...options });
  await until("every instance has the request", () =>
    instances.every(({ received }) => received.some(({ subject }) => subject.route === "all")),
  );
  await flushReplies();
  const fire = (ms: number): void => {
    const at = timers.mock.calls.findLastIndex(([, delay]) => delay === ms);
    const [callback, timer] = [timers.mock.calls[at]?.[0], timers.mock.results[at]];
    if (typeof callback !== "function" || timer?.type !== "return") throw new Error(`no timer of ${ms} ms was set`);
    clearTimeout(timer.value);
    callback();
  };
  return { pending, fire };
}

/** Runs a scatter that cannot complete, and ends it once its replies have arrived. */
async function askUntilDeadline() {
  const { pending, fire } = await startScatter();
  fire(DEADLINE_MS);
  return pending;
}

beforeAll(async () => {
  broker = await startBroker();
  requester = await connectToBroker(broker.url, "requester");
  server = await connectToBroker(broker.url, "server");
  await startReads(server.nc, SPACE, told);
});
beforeEach(() => {
  caller = callerOn(requester.nc, requester.inboxPrefix);
});
afterEach(async () => {
  await Promise.all(instances.map((instance) => instance.stop()));
  instances = [];
  told.endpoints = [];
});
afterAll(async () => {
  await requester.close();
  await server.close();
  await broker.stop();
});

test("W135.07: completes early when every instance replies", async () => {
  const all = await startAll(undefined, undefined, undefined);
  const result = await ask(60_000);
  expect(result).toMatchObject({ complete: true, missing: [], churn: [], late: [], duplicate: [], unexpected: [] });
  expect(ids(result.answers)).toEqual(ids(all));
  expect(result.expected.toSorted((a, b) => (a.instanceId < b.instanceId ? -1 : 1))).toEqual(
    told.endpoints
      .map(({ instanceId, registrationRevision, epoch }) => ({ instanceId, registrationRevision, epoch }))
      .toSorted((a, b) => (a.instanceId < b.instanceId ? -1 : 1)),
  );
  expect(all.map(({ received }) => received.filter(({ subject }) => subject.route === "all").length)).toEqual([
    1, 1, 1,
  ]);
  expect(all[0]?.received.at(-1)?.request).toMatchObject({
    replyExpected: true,
    deadlineMs: expect.any(Number) as number,
  });
  expect(all[0]?.received.at(-1)?.request.bind).toBeUndefined();
  expect(caller.transport.pending()).toBe(0);
});

test("W135.07: a silent instance is missing and the result is partial", async () => {
  const [, silent] = await startAll(undefined, () => NOTHING, undefined);
  const result = await askUntilDeadline();
  expect(result.complete).toBe(false);
  expect(ids(result.missing)).toEqual([silent?.instanceId]);
  expect(result.answers).toHaveLength(2);
});

test("W135.07: an error counts as a reply, with its own outcome", async () => {
  await startAll(undefined, ({ answer }) => {
    answer({ ok: false, error: { code: "conflict", message: "busy", outcome: "not-executed" } });
    return NOTHING;
  });
  const result = await ask();
  expect(result.complete).toBe(true);
  const refused = result.answers.filter(({ ok }) => !ok);
  expect(refused).toEqual([
    expect.objectContaining({
      error: expect.objectContaining({ code: "conflict", outcome: "not-executed" }) as unknown,
    }),
  ]);
});

test("W135.07: reports a duplicate reply and counts only the first", async () => {
  const [, twice] = await startAll(
    () => NOTHING,
    ({ answer }) => {
      answer({ ok: true, data: { seen: "first" } });
      answer({ ok: true, data: { seen: "second" } });
      return NOTHING;
    },
  );
  const result = await askUntilDeadline();
  expect(result.answers).toMatchObject([{ instanceId: twice?.instanceId, data: { seen: "first" } }]);
  expect(result.duplicate).toMatchObject([{ instanceId: twice?.instanceId, data: { seen: "second" } }]);
});

test("W135.07: an answer of an expected instance at another epoch is churn, does not count, and is not missing", async () => {
  const [, restarted] = await startAll(undefined, ({ answer }) => {
    answer({ ok: true, data: { seen: "x" } }, { epoch: 4 });
    return NOTHING;
  });
  const result = await askUntilDeadline();
  expect(ids(result.churn)).toEqual([restarted?.instanceId]);
  expect(result).toMatchObject({ complete: false, missing: [] });
  expect(result.answers).toHaveLength(1);
});

test("W135.07: an instance that re-registers is churn, even without replying", async () => {
  const [, restarted] = await startAll(undefined, () => {
    told.endpoints = told.endpoints.map((entry) =>
      entry.instanceId === restarted?.instanceId ? { ...entry, registrationRevision: 99 } : entry,
    );
    return NOTHING;
  });
  const result = await askUntilDeadline();
  expect(ids(result.churn)).toEqual([restarted?.instanceId]);
  expect(result.missing).toEqual([]);
});

test("W135.07: an instance that is restarted in the middle is churn", async () => {
  const [, first] = await startAll(undefined, () => NOTHING);
  const { pending, fire } = await startScatter();
  await first?.stop();
  const successor = await startForeign({
    nc: server.nc,
    space: SPACE,
    endpoint: ENDPOINT,
    contract,
    instanceId: first?.instanceId ?? "",
    epoch: 4,
    commands: {},
  });
  instances.push(successor);
  told.endpoints = told.endpoints.map((entry) => (entry.instanceId === first?.instanceId ? successor.entry() : entry));
  fire(DEADLINE_MS);
  const result = await pending;
  expect(ids(result.churn)).toEqual([first?.instanceId]);
  expect(result.missing).toEqual([]);
});

test("W135.07: an answer from outside the frozen set is unexpected and never counts", async () => {
  const [known, stranger] = await startAll(undefined, undefined);
  told.endpoints = told.endpoints.filter(({ instanceId }) => instanceId !== stranger?.instanceId);
  // The silent one keeps it open until the deadline.
  const silent = await start(() => NOTHING);
  instances.push(silent);
  told.endpoints = [...told.endpoints, silent.entry()];
  const result = await askUntilDeadline();
  expect(ids(result.unexpected)).toEqual([stranger?.instanceId]);
  expect(ids(result.answers)).toEqual([known?.instanceId]);
  expect(ids(result.missing)).toEqual([silent.instanceId]);
});

test("W135.07: a late reply is reported but not counted, and its sender is not missing", async () => {
  const [, slow] = await startAll(undefined, () => NOTHING);
  const { pending, fire } = await startScatter({ graceMs: GRACE_MS });
  fire(DEADLINE_MS);
  // After these round trips the scatter has read the registry again, and only the grace period keeps it open.
  await flushReplies();
  await caller.client.endpoints(ENDPOINT);
  slow?.received.find(({ subject }) => subject.route === "all")?.answer({ ok: true, data: { seen: "late" } });
  await flushReplies();
  fire(GRACE_MS);
  const result = await pending;
  expect(ids(result.late)).toEqual([slow?.instanceId]);
  expect(result).toMatchObject({ complete: false, missing: [], churn: [] });
  expect(result.answers).toHaveLength(1);
});

test("W135.07: an empty registry is failed-precondition, and nothing is sent", async () => {
  const idle = await start();
  instances = [idle];
  expect(await failure(ask())).toMatchObject({ code: "failed-precondition", outcome: "not-executed" });
  expect(idle.received.filter(({ subject }) => subject.route === "all")).toEqual([]);
});

test("W135.07: an unreadable registry is failed-precondition, and nothing is sent", async () => {
  const [one] = await startAll(undefined);
  const lonely = callerOn(requester.nc, requester.inboxPrefix, { transport: { space: "elsewhere" } });
  expect(await failure(lonely.client.scatter(ENDPOINT, "look", { at: "x" }))).toMatchObject({
    code: "failed-precondition",
    outcome: "not-executed",
    cause: expect.objectContaining({ code: "unavailable" }) as unknown,
  });
  expect(one?.received).toEqual([]);
});

test("W135.07: does not expect stopped instances or those without an epoch", async () => {
  const [one] = await startAll(
    undefined,
    () => NOTHING,
    () => NOTHING,
  );
  told.endpoints = told.endpoints.map(({ epoch, ...entry }, at) =>
    at === 1 ? { ...entry, epoch, state: "stopped" } : at === 2 ? entry : { ...entry, epoch },
  );
  const result = await ask();
  expect(ids(result.expected)).toEqual([one?.instanceId]);
  expect(result.complete).toBe(true);
});

test("PA.03: an instance of another protocol version is not addressed", async () => {
  const all = await startAll(undefined, undefined);
  told.endpoints = told.endpoints.map((entry, at) => (at === 1 ? { ...entry, protocol: { v: 3 } } : entry));
  expect(await failure(ask())).toMatchObject({ code: "unsupported-version", outcome: "not-executed" });
  expect(all.flatMap(({ received }) => received).filter(({ subject }) => subject.route === "all")).toEqual([]);
});

test("W135.07: no responders gives an immediate partial result", async () => {
  const [gone] = await startAll(undefined);
  await caller.client.resolve(ENDPOINT, "look");
  await gone?.stop();
  const result = await ask(60_000);
  expect(result).toMatchObject({ nobody: true, complete: false });
  expect(ids(result.missing)).toEqual([gone?.instanceId]);
});

test("W135.07: a hundred instances answer one request", async () => {
  const all = await startAll(...Array.from({ length: 100 }, () => undefined));
  const result = await ask(20_000);
  expect(result.complete).toBe(true);
  expect(ids(result.answers)).toEqual(ids(all));
});

test("a malformed reply from an unknown instance is reported as unexpected", async () => {
  const [one] = await startAll(({ answer }) => {
    answer("{", { instanceId: generateLifecycleUid(randomBytes) });
    return NOTHING;
  });
  const result = await askUntilDeadline();
  expect(ids(result.missing)).toEqual([one?.instanceId]);
  expect(result.unexpected).toMatchObject([{ ok: false, error: { code: "internal", outcome: "unknown" } }]);
});

/**
 * Each call is subscribed to its nonce before publishing, and ignores messages once complete (§13.2).
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { Route } from "../../shared/endpoints/contract/wire/grammar.ts";
import { type TestCaller, ENDPOINT, SPACE, callerOn } from "./support/clerk.ts";
import { NOTHING, type Received, startForeign } from "../support/endpoints/foreign-endpoint.ts";
import { type TestBroker, freePort, startBroker } from "../support/broker/nats-server.ts";
import { eventually } from "../support/programs/cli.ts";
import { failure } from "../support/refusal.ts";
import { connectToBroker } from "../support/endpoints/desk.ts";

const EPOCH = 3;
const ADDRESS = { route: Route.One, endpoint: ENDPOINT, command: "look" } as const;

type Step = { readonly what: "subscribe" | "publish" | "end"; readonly nonce: string };

let monitor: number;
let broker: TestBroker;
let requester: Connection;
let server: Connection;
let caller: TestCaller;
let steps: Step[] = [];
let answer: (received: Received) => unknown = () => ({ seen: "x" });

const nonceOf = (subject: string): string => subject.slice(subject.lastIndexOf(".") + 1);

/** Wraps the connection to record subscribes, unsubscribes and publishes. */
function noted(nc: NatsConnection): NatsConnection {
  return new Proxy(nc, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target);
      if (typeof value !== "function") return value;
      return (...given: unknown[]): unknown => {
        const made = Reflect.apply(value, target, given) as { unsubscribe: (max?: number) => void };
        const nonce = nonceOf(String(given[0]));
        if (name === "publish") steps.push({ what: name, nonce });
        if (name !== "subscribe") return made;
        steps.push({ what: name, nonce });
        const end = made.unsubscribe.bind(made);
        made.unsubscribe = (max) => {
          steps.push({ what: "end", nonce });
          end(max);
        };
        return made;
      };
    },
  });
}

/** How many the broker holds for this client. */
async function held(): Promise<number> {
  await requester.nc.flush();
  const got = await fetch(`http://127.0.0.1:${monitor}/connz`);
  const { connections } = (await got.json()) as { connections: { name?: string; subscriptions: number }[] };
  return connections.find(({ name }) => name === "requester")?.subscriptions ?? 0;
}

beforeAll(async () => {
  monitor = await freePort();
  broker = await startBroker({ lines: [`http: "127.0.0.1:${monitor}"`] });
  requester = await connectToBroker(broker.url, "requester");
  server = await connectToBroker(broker.url, "server");
  caller = callerOn(noted(requester.nc), requester.inboxPrefix, { transport: { maxPending: 4 } });
  await startForeign({
    nc: server.nc,
    space: SPACE,
    endpoint: ENDPOINT,
    epoch: EPOCH,
    commands: { look: (received) => answer(received) },
  });
  // Establish the transport's long-lived subscriptions.
  await caller.transport.ask({ address: ADDRESS, args: {} }, 5000);
});
beforeEach(() => {
  steps = [];
  answer = () => ({ seen: "x" });
});
afterAll(async () => {
  await requester.close();
  await server.close();
  await broker.stop();
});

const published = (): string[] => steps.filter(({ what }) => what === "publish").map(({ nonce }) => nonce);

test("W132.06: an answered call's nonce and subscription serve the next call", async () => {
  for (let n = 0; n < 3; n += 1) await caller.transport.ask({ address: ADDRESS, args: { n } }, 5000);
  const [nonce] = published();
  expect(steps).toEqual([1, 2, 3].map(() => ({ what: "publish", nonce })));
});

test("W132.06: outstanding calls have different nonces, and each subscribes first", async () => {
  const own = callerOn(noted(requester.nc), requester.inboxPrefix);
  await Promise.all([1, 2, 3].map((n) => own.transport.ask({ address: ADDRESS, args: { n } }, 5000)));
  const nonces = published();
  expect(new Set(nonces).size).toBe(3);
  expect(steps.filter(({ nonce }) => nonces.includes(nonce))).toEqual(
    nonces.flatMap((nonce) => ["subscribe", "publish"].map((what) => ({ what, nonce }))),
  );
});

test("W132.06: the nonce of an unanswered call is given up, so its late reply reaches nobody", async () => {
  const subscriptions = await held();
  let unanswered: Received;
  answer = (received) => ((unanswered = received), NOTHING);
  expect((await failure(caller.transport.ask({ address: ADDRESS, args: {} }, 50))).code).toBe("deadline-exceeded");
  expect(await eventually(held, (count) => count < subscriptions)).toBe(subscriptions - 1);
  await expect.poll(() => unanswered).toBeDefined();
  answer = () => {
    unanswered.answer({ ok: true, data: { seen: "late" } });
    return { seen: "own" };
  };
  const { reply } = await caller.transport.ask({ address: ADDRESS, args: {} }, 5000);
  expect(reply).toMatchObject({ data: { seen: "own" } });
  expect(new Set(published()).size).toBe(2);
});

test("W132.06: a repeated reply to the previous call does not end the next one", async () => {
  let previous: Received;
  answer = (received) => {
    previous?.answer({ ok: true, data: { seen: "repeated" } });
    previous = received;
    return { seen: received.request.args["n"] };
  };
  for (const n of ["first", "second"]) {
    const { reply } = await caller.transport.ask({ address: ADDRESS, args: { n } }, 5000);
    expect(reply).toMatchObject({ data: { seen: n } });
  }
  expect(new Set(published()).size).toBe(1);
});

test("W132.06: calls that share a nonce have unrelated ids", async () => {
  const ids: string[] = [];
  answer = ({ request }) => ({ seen: ids.push(request.id) });
  for (let n = 0; n < 8; n += 1) await caller.transport.ask({ address: ADDRESS, args: {} }, 5000);
  expect(new Set(published()).size).toBe(1);
  expect(new Set(ids.map((id) => id.slice(0, 10))).size).toBe(8);
  expect(new Set(ids.map((id) => id.slice(-10))).size).toBe(8);
});

test("W132.06: in strict mode, each call subscribes to a new nonce", async () => {
  vi.stubEnv("COTAL_STRICT", "true");
  onTestFinished(() => void vi.unstubAllEnvs());
  const own = callerOn(noted(requester.nc), requester.inboxPrefix);
  for (let n = 0; n < 3; n += 1) await own.transport.ask({ address: ADDRESS, args: { n } }, 5000);
  const nonces = published();
  expect(new Set(nonces).size).toBe(3);
  const ended = (): string[] => steps.filter(({ what }) => what === "end").map(({ nonce }) => nonce);
  await expect.poll(ended).toEqual(nonces);
});

test("W132.06: a nonce is never sent to other recipients", async () => {
  await caller.transport.ask({ address: ADDRESS, args: {} }, 5000);
  const others = [
    { ...ADDRESS, endpoint: "com.acme.other" },
    { ...ADDRESS, route: Route.Inst, instanceId: "i".repeat(26) },
  ];
  for (const address of others) await failure(caller.transport.ask({ address, args: {} }, 5000));
  await caller.transport.cast({ address: ADDRESS, args: {} }, 5000);
  expect(new Set(published()).size).toBe(4);
});

test("W132.06 W132.12: a completed call ignores further replies, even from a later epoch", async () => {
  const seen: Received[] = [];
  answer = (received) => {
    seen.push(received);
    received.answer({ ok: true, data: { seen: "first" } });
    // One packet, so that the second arrives before the unsubscribe.
    received.answer({ ok: true, data: { seen: "second" } }, { epoch: EPOCH + 1 });
    return NOTHING;
  };
  expect((await caller.transport.ask({ address: ADDRESS, args: {} }, 5000)).by.epoch).toBe(EPOCH);
  seen[0]?.answer({ ok: true, data: { seen: "third" } }, { epoch: EPOCH + 2 });
  await server.nc.flush();
  await requester.nc.flush();
  answer = () => ({ seen: "x" });
  // If the later epoch had been recorded, this reply would be rejected as stale.
  expect((await caller.transport.ask({ address: ADDRESS, args: {} }, 5000)).by.epoch).toBe(EPOCH);
});

test("subscriptions never exceed the concurrency limit", async () => {
  const caller = callerOn(noted(requester.nc), requester.inboxPrefix, { transport: { maxPending: 4 } });
  for (let round = 0; round < 20; round += 1) {
    const asked = [1, 2, 3, 4, 5].map((n) => caller.transport.ask({ address: ADDRESS, args: { n } }, 5000));
    expect(await failure(Promise.all(asked))).toMatchObject({ code: "resource-exhausted", outcome: "not-executed" });
    await Promise.allSettled(asked);
    expect(caller.transport.pending()).toBe(0);
  }
  const standing = new Set<string>();
  let most = 0;
  for (const { what, nonce } of steps) {
    if (what === "subscribe" && nonce !== "*") standing.add(nonce);
    if (what === "end") standing.delete(nonce);
    most = Math.max(most, standing.size);
  }
  expect(most).toBe(4);
});

test("ids are unique within and across rails", async () => {
  const ids: string[] = [];
  answer = ({ request }) => {
    ids.push(request.id);
    return {};
  };
  const other = callerOn(requester.nc, requester.inboxPrefix);
  for (let n = 0; n < 12; n += 1) {
    for (const { transport } of [caller, other]) await transport.ask({ address: ADDRESS, args: {} }, 5000);
  }
  expect(ids).toHaveLength(24);
  expect(new Set(ids).size).toBe(24);
});

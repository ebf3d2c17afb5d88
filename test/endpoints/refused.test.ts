/** A denied call, cast or probe fails immediately and implies nothing about the endpoint (§13.5). */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import { generateLifecycleUid, generateNonce } from "../../shared/core/contract/principals.ts";
import { endpointSubjects, parseRequestSubject } from "../../shared/endpoints/contract/wire/grammar.ts";
import { type BareBroker, startBareBroker } from "../support/broker/bare-accounts.ts";
import { ENDPOINT, SPACE, type TestCaller, callerOn, contract, me } from "./support/clerk.ts";
import { type Foreign, artifactsOf, startForeign, startReads } from "../support/endpoints/foreign-endpoint.ts";
import { failure } from "../support/refusal.ts";

const rails = endpointSubjects(SPACE);
const prefix = inboxPrefix(me.uid, generateNonce(randomBytes));
const absent = generateLifecycleUid(randomBytes);

let broker: BareBroker;
let serverNc: NatsConnection;
let foreign: Foreign;
let caller: TestCaller;

beforeAll(async () => {
  const instanceId = generateLifecycleUid(randomBytes);
  const may = [
    rails.oneGrant("*", "describe", me),
    rails.oneGrant("delivery", "artifacts", me),
    rails.oneGrant("delivery", "endpoints", me),
    rails.oneGrant(ENDPOINT, "look", me),
    rails.instGrant(ENDPOINT, absent, "describe", me),
  ];
  broker = await startBareBroker({
    SPACE: {
      users: {
        server: {},
        requester: { publish: { allow: may }, subscribe: { allow: [`${prefix}.>`, rails.replyGrant(me)] } },
        deaf: { publish: { allow: may }, subscribe: { allow: [`${prefix}.>`] } },
      },
    },
  });
  serverNc = await broker.login("server");
  foreign = await startForeign({
    nc: serverNc,
    space: SPACE,
    endpoint: ENDPOINT,
    instanceId,
    contract,
    commands: { look: () => ({ seen: "x" }), put: () => null },
  });
  await startReads(serverNc, SPACE, { artifacts: artifactsOf(contract), endpoints: [foreign.entry()] });
  caller = callerOn(await broker.login("requester"), prefix);
});
afterAll(() => broker.end());

/** The subject that an error names, as a request. */
function named(error: { readonly message: string; readonly details: readonly object[] }) {
  const [detail] = error.details;
  const { subject } = detail as { readonly subject: string };
  expect(error.message).toContain(subject);
  return parseRequestSubject(subject);
}

test("a permitted call succeeds", async () => {
  expect((await caller.client.call(ENDPOINT, "look", { at: "x" })).data).toEqual({ seen: "x" });
});

test("W135.02: a call whose publish is refused is permission-denied at once, and names the subject", async () => {
  const error = await failure(caller.client.call(ENDPOINT, "put", { at: "x" }));
  expect(error).toMatchObject({ code: "permission-denied", outcome: "not-executed" });
  expect(named(error)).toMatchObject({
    route: "one",
    endpoint: ENDPOINT,
    command: "put",
    ...me.principal,
    uid: me.uid,
  });
});

test("W135.02: a cast whose publish is refused throws permission-denied and names the subject", async () => {
  const error = await failure(caller.client.cast(ENDPOINT, "put", { at: "x" }));
  expect(error).toMatchObject({ code: "permission-denied", outcome: "not-executed" });
  expect(named(error)).toMatchObject({ route: "one", endpoint: ENDPOINT, command: "put" });
  expect(foreign.received.filter(({ subject }) => subject.command === "put")).toEqual([]);
});

test("W135.02: a denial fails only its own cast", async () => {
  const [refused, valid] = await Promise.allSettled([
    caller.client.cast(ENDPOINT, "put", { at: "x" }),
    caller.client.cast(ENDPOINT, "look", { at: "x" }),
  ]);
  expect([refused.status, valid.status]).toEqual(["rejected", "fulfilled"]);
});

test("W135.07: a scatter whose publish is refused is permission-denied, and nobody is missing", async () => {
  const error = await failure(caller.client.scatter(ENDPOINT, "look", { at: "x" }));
  expect(error).toMatchObject({ code: "permission-denied", outcome: "not-executed" });
  expect(named(error)).toMatchObject({ route: "all", endpoint: ENDPOINT, command: "look" });
});

test("W135.08: a refused probe is permission-denied and names the subject, never a verdict", async () => {
  const error = await failure(caller.client.liveness(ENDPOINT, foreign.instanceId));
  expect(error).toMatchObject({ code: "permission-denied", outcome: "not-executed" });
  expect(named(error)).toMatchObject({ route: "inst", instanceId: foreign.instanceId });
});

test("W135.08: only the broker's no-responders says that an instance is gone", async () => {
  expect(await caller.client.liveness(ENDPOINT, absent)).toBe("gone");
  const twin = await startForeign({ nc: serverNc, space: SPACE, endpoint: ENDPOINT, instanceId: absent, commands: {} });
  expect(await caller.client.liveness(ENDPOINT, absent)).toBe("unproven");
  await twin.stop();
});

test("a denied reply subscription fails the call immediately with outcome unknown", async () => {
  const deaf = callerOn(await broker.login("deaf"), prefix);
  const error = await failure(
    deaf.transport.ask({ address: { route: "one", endpoint: ENDPOINT, command: "look" }, args: {} }, 5000),
  );
  expect(error).toMatchObject({ code: "permission-denied", outcome: "unknown" });
});

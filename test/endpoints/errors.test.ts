/** Errors from server to client: every standard code, extension codes and every invalid request field (§13.3). */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { z } from "zod";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { type EndpointClient, createEndpointClient } from "../../shared/endpoints/client/endpoint-client.ts";
import { CotalError, ErrorCode, Outcome, isErrorCode } from "../../shared/core/contract/errors.ts";
import { compileContract } from "../../shared/endpoints/contract/schema/contract.ts";
import { defineCluster } from "../../shared/endpoints/contract/schema/declare.ts";
import { createValidators } from "../../shared/endpoints/contract/schema/validators.ts";
import { handlersOf } from "../../shared/endpoints/server/handlers.ts";
import { callerOn } from "./support/clerk.ts";
import { artifactsOf, startReads } from "../support/endpoints/foreign-endpoint.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { failure } from "../support/refusal.ts";
import { type Desk, SPACE, ask, connectToBroker, startDesk, verdict } from "../support/endpoints/desk.ts";

const REFUSER = defineCluster({
  urn: "com.acme.refuser.v1",
  revision: 1,
  commands: [{ name: "refuse", class: "ephemeral", effect: "write", input: z.strictObject({ at: z.int() }) }],
});
const refuser = compileContract([REFUSER], createValidators());

let broker: TestBroker;
let requester: Connection;
let server: Connection;
let desk: Desk;
let client: EndpointClient;
/** Errors for the handler to throw, by index. */
let refusals: CotalError[] = [];
let ran = 0;
/** The trace context that the handler received for each call. */
const traces: unknown[] = [];

beforeAll(async () => {
  broker = await startBroker();
  requester = await connectToBroker(broker.url, "requester");
  server = await connectToBroker(broker.url, "server");
  desk = await startDesk(server.nc);
  await startDesk(server.nc, {
    endpoint: "com.acme.refuser",
    contract: refuser,
    handlers: handlersOf(REFUSER, {
      refuse: ({ at }, call) => {
        ran += 1;
        traces.push({ traceparent: call.traceparent, tracestate: call.tracestate, baggage: call.baggage });
        return Promise.reject(refusals[at] ?? new Error("there is no such refusal"));
      },
    }),
  });
  await startReads(server.nc, SPACE, { artifacts: artifactsOf(refuser), endpoints: [] });
  const { transport } = callerOn(requester.nc, requester.inboxPrefix, { transport: { space: SPACE } });
  client = createEndpointClient({ transport });
});
beforeEach(() => {
  refusals = [];
  ran = 0;
  traces.length = 0;
});
afterAll(async () => {
  await requester.close();
  await server.close();
  await broker.stop();
});

const refused = (...thrown: CotalError[]): Promise<CotalError[]> => {
  refusals = thrown;
  return Promise.all(thrown.map((_, at) => failure(client.call("com.acme.refuser", "refuse", { at }))));
};

/** §13.3, in its order. */
const CATALOGUE = [
  "bad-request",
  "unsupported-version",
  "op-mismatch",
  "class-mismatch",
  "target-mismatch",
  "sender-mismatch",
  "unauthenticated",
  "permission-denied",
  "not-found",
  "already-exists",
  "conflict",
  "contract-mismatch",
  "contract-invalid",
  "failed-precondition",
  "deadline-exceeded",
  "cancelled",
  "expired",
  "unavailable",
  "unimplemented",
  "resource-exhausted",
  "internal",
].filter(isErrorCode);

describe("W133.10 handler errors", () => {
  test("W133.10 the catalogue is the 21 codes of §13.3", () => {
    expect(CATALOGUE).toEqual(Object.values(ErrorCode));
    expect(CATALOGUE).toHaveLength(21);
  });

  test.each(CATALOGUE)("W133.10 W133.08 %s reaches the caller with its outcome, advice and details", async (code) => {
    const outcomes = Object.values(Outcome);
    const details = [{ kind: "com.acme.why", place: 7 }];
    const told = await refused(
      ...outcomes.map((outcome) => new CotalError(code, `no: ${code}`, { outcome, next: "wait", details })),
    );
    expect(told.map((error) => [error.code, error.message, error.outcome, error.next, error.details])).toEqual(
      outcomes.map((outcome) => [code, `no: ${code}`, outcome, "wait", details]),
    );
    // A not-executed contract-mismatch is retried once after a new describe.
    expect(ran).toBe(told.length + (code === ErrorCode.ContractMismatch ? 1 : 0));
  });

  test("W133.10 W133.08 the outcome defaults to unknown, and unexpected errors become opaque internal errors", async () => {
    const [silent] = await refused(new CotalError(ErrorCode.Conflict, "taken"));
    expect([silent?.code, silent?.outcome]).toEqual(["conflict", "unknown"]);
    const fault = await failure(client.call("com.acme.refuser", "refuse", { at: 1000 }));
    expect([fault.code, fault.outcome]).toEqual(["internal", "unknown"]);
  });

  test("W133.10 an extension code accompanies a standard code if it has a domain and fits 64 bytes", async () => {
    const longest = `com.acme.${"x".repeat(55)}`;
    const extensions = ["com.acme.too-hot", longest, `${longest}x`, "toohot", "com.acme.too hot"];
    const told = await refused(
      ...extensions.map((extension) => new CotalError(ErrorCode.Internal, "no", { extension })),
    );
    // Sending the invalid code would make the caller discard the whole error.
    expect(told.map((error) => [error.code, error.extension, error.message])).toEqual([
      ["internal", "com.acme.too-hot", "no"],
      ["internal", longest, "no"],
      ["internal", undefined, "no"],
      ["internal", undefined, "no"],
      ["internal", undefined, "no"],
    ]);
    expect(Buffer.byteLength(longest)).toBe(64);
  });
});

test("W133.06 passes optional trace context to the handler on calls and casts", async () => {
  const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
  const trace = { traceparent, tracestate: "acme=1", baggage: "tenant=7" };
  refusals = [new CotalError(ErrorCode.Conflict, "taken")];
  await failure(client.call("com.acme.refuser", "refuse", { at: 0 }, trace));
  await failure(client.call("com.acme.refuser", "refuse", { at: 0 }));
  await client.cast("com.acme.refuser", "refuse", { at: 0 }, trace);
  await expect.poll(() => ran).toBe(3);
  expect(traces).toEqual([trace, {}, trace]);
});

describe("W133.01 one field at a time", () => {
  const op = { endpoint: "com.acme.desk", command: "put" };
  const from = { id: "local.requester", name: "requester" };
  const cases: readonly (readonly [what: string, over: object, code: string])[] = [
    ["v", { v: undefined }, "unsupported-version"],
    ["v", { v: 0 }, "unsupported-version"],
    ["v", { v: 2 }, "unsupported-version"],
    ["v", { v: "1" }, "unsupported-version"],
    ["id", { id: undefined }, "bad-request"],
    ["id", { id: "" }, "bad-request"],
    ["id", { id: "a.b" }, "bad-request"],
    ["id", { id: "i".repeat(65) }, "bad-request"],
    ["id", { id: 7 }, "bad-request"],
    ["op", { op: undefined }, "bad-request"],
    ["op", { op: "put" }, "bad-request"],
    ["op.endpoint", { op: { ...op, endpoint: undefined } }, "bad-request"],
    ["op.endpoint", { op: { ...op, endpoint: "com_acme_desk" } }, "op-mismatch"],
    ["op.command", { op: { ...op, command: "Put" } }, "bad-request"],
    ["op.command", { op: { ...op, command: "ping" } }, "op-mismatch"],
    ["op digests", { op: { ...op, inputDigest: "sha256:x", outputDigest: "sha256:x" } }, "bad-request"],
    ["class", { class: undefined }, "bad-request"],
    ["class", { class: "record" }, "bad-request"],
    ["class", { class: "journal" }, "class-mismatch"],
    ["replyExpected", { replyExpected: undefined }, "bad-request"],
    ["replyExpected", { replyExpected: 1 }, "bad-request"],
    ["goalId", { goalId: "g" }, "bad-request"],
    ["goalId", { goalId: "" }, "bad-request"],
    ["target", { target: {} }, "target-mismatch"],
    ["bind", { bind: {} }, "bad-request"],
    ["bind", { bind: { instanceId: "short", epoch: 3 } }, "bad-request"],
    ["bind", { bind: { instanceId: "i".repeat(26), epoch: -1 } }, "bad-request"],
    ["args", { args: [] }, "bad-request"],
    ["args", { args: undefined }, "bad-request"],
    ["from", { from: undefined }, "bad-request"],
    ["from", { from: "local.requester" }, "bad-request"],
    ["from.id", { from: { ...from, id: undefined } }, "bad-request"],
    ["from.id", { from: { ...from, id: "local-requester" } }, "sender-mismatch"],
    ["deadlineMs", { deadlineMs: undefined }, "bad-request"],
    ["deadlineMs", { deadlineMs: 0 }, "bad-request"],
    ["deadlineMs", { deadlineMs: 600_001 }, "bad-request"],
    ["deadlineMs", { deadlineMs: 1.5 }, "bad-request"],
    ["deadlineMs", { deadlineMs: "5000" }, "bad-request"],
    ["correlation", { correlation: "trace" }, "bad-request"],
    ["correlation", { correlation: { traceparent: 7 } }, "bad-request"],
    ["auth", { auth: {} }, "bad-request"],
  ];

  test.each(cases)("W133.01 %s as in %j is %s, and nothing ran", async (_, over, code) => {
    Object.assign(desk.counts, { put: 0 });
    expect(await verdict(requester.nc, "put", { over })).toBe(`${code} not-executed`);
    expect(desk.counts.put).toBe(0);
  });

  test("W133.01 W133.07 a reply echoes the request id, if there is one", async () => {
    for (const id of ["a", "i".repeat(64), "A-z_9"]) {
      const [heard] = await ask(requester.nc, "put", { over: { id } });
      expect(heard?.reply).toMatchObject({ id, ok: true });
      const [no] = await ask(requester.nc, "put", { over: { id, v: 2 } });
      expect(no?.reply).toMatchObject({ id, ok: false });
    }
    const [none] = await ask(requester.nc, "put", { over: { id: "a.b" } });
    expect(none?.reply).toMatchObject({ id: "", ok: false });
  });

  test("W133.01 W11.01 ignores unknown fields at every level", async () => {
    const over = { later: 1, from: { ...from, later: 1 }, correlation: { later: 1 } };
    expect(await verdict(requester.nc, "put", { over })).toBe("ok");
  });
});

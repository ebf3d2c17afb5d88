/** What an instance tells a caller about an earlier request, and what the caller concludes. */
import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import { generateLifecycleUid } from "../../shared/core/contract/principals.ts";
import { deniedCall } from "../../shared/endpoints/client/call-errors.ts";
import { RequestSearch } from "../../shared/endpoints/client/inquiries.ts";
import { createRecoveringTransport } from "../../shared/endpoints/client/recovery.ts";
import { CallMemory, SERVICE_REPLY_LIMITS } from "../../shared/endpoints/server/call-memory.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { startForeign } from "../support/endpoints/foreign-endpoint.ts";
import { ENDPOINT, SPACE, connectToBroker, deskHandlers, legacy, pins, startDesk } from "../support/endpoints/desk.ts";

let broker: TestBroker;
let connection: Connection;

beforeAll(async () => {
  broker = await startBroker();
  connection = await connectToBroker(broker.url, "both");
});
afterAll(async () => {
  await connection.close();
  await broker.stop();
});

/** The instance has been running for a minute. */
async function startInstance(limits = {}) {
  const clock = { now: 0 };
  const memory = new CallMemory({ ...SERVICE_REPLY_LIMITS, ...limits }, () => clock.now);
  const counts = { put: 0, ping: 0, aim: 0, end: 0 };
  const instanceId = generateLifecycleUid(randomBytes);
  onTestFinished((await startDesk(connection.nc, { instanceId, memory, handlers: deskHandlers(counts) })).stop);
  clock.now = 60_000;
  return { clock, counts, listed: { instanceId, state: "ready", stateAgeMs: 60_000 } };
}

function callerWith({ caller = legacy, attempt = 1, isCurrent = true } = {}) {
  const { nc, inboxPrefix } = connection;
  const options = { nc, inboxPrefix, space: SPACE, caller, name: "c", denials: watchDenials(nc), random: randomBytes };
  const { ask, recover } = createRecoveringTransport(
    options,
    () => attempt,
    async () => isCurrent,
  );
  const send = async (command: string, fields: object) =>
    (await ask({ address: { route: "one", endpoint: ENDPOINT, command }, ...fields }, 20_000)).reply;
  return {
    ask,
    recover,
    send,
    put: (id?: string) => send("put", { id, args: { n: 1 }, digests: pins("put") }),
    inquire: async (id: string, fields = {}) =>
      (await send("describe", { inquiry: { command: "put", id, ...fields } })).data,
  };
}

/** Searches for the request `a`, which is a second old, until there is a result. */
async function search(instances: object[], ask = callerWith().ask, rounds = 20): Promise<string> {
  const deps = { ask, instancesOf: async () => instances, nextAttempt: () => 5 };
  const searching = new RequestSearch(deps, { endpoint: ENDPOINT, command: "put", id: "a", ageMs: () => 1000 });
  for (let round = 1; ; round += 1) {
    const { kind } = await searching.next();
    if (kind !== "undecided" || round === rounds) return kind;
  }
}

test("only the same caller gets a reply again, and an inquiry executes nothing", async () => {
  const { counts } = await startInstance();
  const { put, inquire } = callerWith();
  expect(await inquire("a")).toMatchObject({ state: "no-record" });
  const reply = await put("a");
  expect(await inquire("a")).toEqual({ state: "replied", reply });
  for (const other of [{ uid: generateLifecycleUid(randomBytes) }, { principal: { ...legacy.principal, actor: "x" } }])
    expect(await callerWith({ caller: { ...legacy, ...other } }).inquire("a")).toMatchObject({ state: "no-record" });
  expect(counts.put).toBe(1);
});

test.each([{ count: 1 }, { bytes: 60 }, { ms: 100 }])("a reply beyond the limit %j is unknown", async (limit) => {
  const { clock, listed } = await startInstance(limit);
  const { put } = callerWith();
  await put("a");
  expect(await search([listed])).toBe("replied");
  clock.now += 100;
  await put("b");
  expect(await search([listed])).toBe("unknown");
});

test("calls with generated ids do not displace the others", async () => {
  await startInstance({ count: 1 });
  const { put, inquire } = callerWith();
  for (const id of ["a", undefined, undefined]) await put(id);
  expect(await inquire("a")).toMatchObject({ state: "replied" });
});

test("a withdrawn request is refused if it arrives late, but a later attempt runs", async () => {
  const { counts, listed } = await startInstance();
  expect(await search([listed])).toBe("withdrawn");
  expect(await callerWith().inquire("a", { refuseBelow: 2 })).toMatchObject({ refuses: false });
  expect((await callerWith({ attempt: 4 }).put("a")).error).toMatchObject({ outcome: "not-executed" });
  expect((await callerWith({ attempt: 6 }).put("a")).ok).toBe(true);
  expect(counts.put).toBe(1);
});

test.each([
  ["undecided", "has crashed", { state: "ready", stateAgeMs: 60_000 }],
  ["undecided", "stopped after it was sent", { state: "stopped", stateAgeMs: 900 }],
  ["undecided", "is listed by an older daemon", { state: "stopped" }],
  ["withdrawn", "stopped before it was sent", { state: "stopped", stateAgeMs: 60_000 }],
])("a request without a record is %s if another instance %s", async (expected, _, status) => {
  const { listed } = await startInstance();
  expect(await search([listed, { instanceId: generateLifecycleUid(randomBytes), ...status }])).toBe(expected);
});

test("a caller that may not address instances still reaches all of them", async () => {
  const instances = [(await startInstance()).listed, (await startInstance()).listed];
  const { ask, put } = callerWith({ attempt: 6 });
  const restricted: typeof ask = (request, deadlineMs) =>
    request.address.route === "inst" ? Promise.reject(deniedCall("describe", "")) : ask(request, deadlineMs);
  expect(await search(instances, restricted)).toBe("withdrawn");
  await put("a");
  expect(await search(instances, restricted)).toBe("replied");
});

test("W134.01 a caller whose requests were taken over does not send a write on to a later instance", async () => {
  const { counts } = await startInstance();
  // The instance has the registration revision 11.
  const put = (isCurrent: boolean, describedRevision: number) =>
    callerWith({ isCurrent }).send("put", { args: { n: 1 }, digests: pins("put"), describedRevision });
  await expect(put(false, 10)).rejects.toMatchObject({ code: "unavailable", outcome: "not-executed", details: [] });
  expect(counts.put).toBe(0);
  expect([await put(true, 10), await put(false, 11)]).toMatchObject([{ ok: true }, { ok: true }]);
  expect(counts.put).toBe(2);
});

test("W132.12 a fetched reply is rejected if its instance has already answered from a later epoch", async () => {
  const place = { nc: connection.nc, space: SPACE, endpoint: ENDPOINT, instanceId: generateLifecycleUid(randomBytes) };
  const reply = { v: 1, id: "a", ok: true, data: { put: 1 } };
  const commands = { put: () => reply.data, describe: () => ({ state: "replied", reply }) };
  const [informed, uninformed] = [callerWith(), callerWith()];
  const successor = await startForeign({ ...place, commands, epoch: 4 });
  await informed.put("b");
  await successor.stop();
  onTestFinished((await startForeign({ ...place, commands, epoch: 3 })).stop);

  const lost = { endpoint: ENDPOINT, command: "put", id: "a", ageMs: () => 1000 };
  const limits = { runningMs: 0, undecidedMs: 0 };
  expect(await informed.recover(lost, limits)).toEqual({ kind: "undecided" });
  expect(await uninformed.recover(lost, limits)).toMatchObject({ kind: "replied", response: { reply } });
});

/** A connection moves to a new socket when its credential is renewed. This also pins the internals of nats.js that it uses. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AuthorizationError, Kind, connect, wsconnect } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type ConnectOptions, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { BrokerSocket } from "../../shared/core/broker/connection/nats-adapter/broker-socket.ts";
import { handOver } from "../../shared/core/broker/connection/nats-adapter/handover.ts";
import { pinSocket } from "../../shared/core/broker/connection/nats-adapter/pinned-socket.ts";
import { combineWrites } from "../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { dropSocket, protocolOf, transportOf } from "../../shared/core/broker/connection/nats-adapter/protocol.ts";
import { transportOptions } from "../../shared/sdk/browser/replacements/transport.ts";
import { type TestBroker, freePort, startBroker } from "../support/broker/nats-server.ts";
import { ownBroker } from "../support/broker/own-broker.ts";
import { tap } from "../support/broker/probe.ts";
import { startLink } from "../support/broker/tcp-link.ts";
import { newAuthority } from "../support/http/certificates.ts";
import { until } from "../support/until.ts";

const USERS = `authorization { users: [
  { user: all, password: p }
  { user: narrow, password: p, permissions: { subscribe: { deny: secret } } }
  { user: responder, password: p, permissions: { subscribe: question, allow_responses: true } }
] }`;
const WAIT = { timeout: 30_000 };

let broker: TestBroker;
let webSocketUrl: string;

beforeAll(async () => {
  const port = await freePort();
  webSocketUrl = `ws://127.0.0.1:${port}`;
  broker = await startBroker({ lines: [USERS, `websocket { listen: "127.0.0.1:${port}", no_tls: true }`] });
});
afterAll(() => broker.stop());

async function open(options: Partial<ConnectOptions> = {}) {
  const statuses: string[] = [];
  const connection = await openConnection({
    servers: [broker.url],
    name: "test",
    inboxPrefix: "_INBOX_test",
    reconnect: { kind: "endless" },
    authenticator: { user: "all", pass: () => "p" },
    onStatus: ({ type }) => void statuses.push(type),
    ...options,
  });
  const closing = new AbortController();
  void connection.closed.then(() => closing.abort());
  onTestFinished(() => connection.close());
  const moveTo = (user = "all") =>
    handOver(connection.nc, {
      authenticator: () => ({ user, pass: "p" }),
      timeoutMs: WAIT.timeout,
      closed: closing.signal,
      replyWithinMs: options.replyWithinMs,
    });
  return Object.assign(connection, { statuses, moveTo });
}

/** Resolves while a handover is holding the connection's traffic back. */
async function untilHolding(nc) {
  while (!Object.hasOwn(transportOf(nc), "send")) await sleep(1);
}

test.each(["TCP", "WebSocket"])("over %s, messages in both directions arrive once and in order", async (kind) => {
  const [moving, peer] = [await open({ servers: [kind === "TCP" ? broker.url : webSocketUrl] }), await open()];
  combineWrites(moving.nc);
  const received = { plain: [], queued: [], outgoing: [] };
  const record = (list) => (_error, message) => void list.push(Number(message.string()));
  moving.nc.subscribe("in", { callback: record(received.plain) });
  moving.nc.subscribe("in", { queue: "group", callback: record(received.queued) });
  peer.nc.subscribe("out", { callback: record(received.outgoing) });
  peer.nc.subscribe("out", { callback: (_error, message) => void message.respond() });
  await Promise.all([moving.nc.flush(), peer.nc.flush()]);

  const sent: number[] = [];
  const pending: Promise<unknown>[] = [];
  const sending = setInterval(() => {
    const payload = String(sent.length).padEnd(sent.length % 20 === 0 ? 100_000 : 0);
    sent.push(sent.length);
    peer.nc.publish("in", payload);
    pending.push(moving.nc.request("out", payload, { ...WAIT, noMux: true }), moving.nc.flush());
  }, 1);
  onTestFinished(() => clearInterval(sending));
  const clientIds = new Set([moving.info.client_id]);
  for (let n = 0; n < 10; n += 1) {
    await moving.moveTo();
    clientIds.add(moving.info.client_id);
  }
  clearInterval(sending);
  await Promise.all([...pending, peer.nc.flush()]);
  await moving.nc.flush();

  expect(clientIds.size).toBe(11);
  // The broker divides a queue group's messages between the two sockets.
  received.queued.sort((a, b) => a - b);
  expect(received).toEqual({ plain: sent, queued: sent, outgoing: sent });
  expect(moving.statuses).toEqual([]);
});

test("a host name with TLS is verified again", async () => {
  const authority = newAuthority();
  const file = (name) => join(broker.folder, name);
  for (const [name, text] of Object.entries(authority.issue())) writeFileSync(file(name), text);
  const { port } = await ownBroker({ lines: [`tls { cert_file: "${file("cert")}", key_file: "${file("key")}" }`] });
  const moving = await open({ servers: [`tls://localhost:${port}`], tls: { ca: authority.ca } });
  expect(await moving.moveTo()).toBe(true);
  expect(transportOf(moving.nc).socket).toMatchObject({ authorized: true });
});

test("the old socket closes, and the loss of the new one causes a reconnect", async () => {
  const link = await startLink(broker.port);
  const moving = await open({ servers: [link.url] });
  const { messages } = await tap(moving.nc, "later");
  await moving.moveTo();
  await expect.poll(link.connections).toBe(1);
  link.cut();
  await until("it has reconnected", () => moving.statuses.includes("up"));
  await moving.moveTo();
  moving.nc.publish("later");
  await moving.nc.flush();
  expect(messages).toHaveLength(1);
});

test("a connection that loses its old socket during a handover reconnects", async () => {
  const link = await startLink(broker.port);
  const moving = await open({ servers: [link.url] });
  const moved = moving.moveTo();
  await untilHolding(moving.nc);
  dropSocket(moving.nc);
  await expect(moved).rejects.toMatchObject({ code: "unavailable" });
  await until("it has reconnected", () => moving.statuses.includes("up"));
  await expect.poll(link.connections).toBe(1);
});

test("a permission violation is not reported as the reason for a lost socket", async () => {
  const moving = await open({ authenticator: { user: "narrow", pass: () => "p" } });
  moving.nc.subscribe("secret");
  const borrowed = BrokerSocket.borrow(moving.nc);
  await borrowed.execute([]);
  expect(borrowed.received.map(({ kind }) => kind)).toContain(Kind.ERR);
  borrowed.destroy();
  await expect(borrowed.execute([])).rejects.toMatchObject({ code: "unavailable" });
});

test("a rejected login has the same error as in nats.js", async () => {
  const expected = await connect({ servers: broker.url, user: "nobody", pass: "p" }).catch((error: unknown) => error);
  expect(expected).toBeInstanceOf(AuthorizationError);
  await expect((await open()).moveTo("nobody")).rejects.toEqual(expected);
});

test("a callback that throws on the new socket is reported, and the connection keeps working", async () => {
  const report = vi.spyOn(console, "error").mockReturnValue();
  onTestFinished(() => report.mockRestore());
  const moving = await open();
  const cause = new Error("failed");
  const failingCallback = () => {
    throw cause;
  };
  moving.nc.subscribe("throws", { callback: failingCallback });
  const { messages } = await tap(moving.nc, "later");
  await moving.moveTo();
  moving.nc.publish("throws");
  moving.nc.publish("later");
  await moving.nc.flush();
  expect(report).toHaveBeenCalledExactlyOnceWith(expect.objectContaining({ cause }));
  expect([messages.length, moving.statuses]).toEqual([1, []]);
});

test("bytes that cannot be parsed on the new socket cause a warning and a reconnect", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const moving = await open();
  await moving.moveTo();
  transportOf(moving.nc).socket.emit("data", Buffer.from("?secret\r\n"));
  await until("it has reconnected", () => moving.statuses.includes("up"));
  const options = { code: "COTAL_READER_FAILED", detail: expect.stringContaining("Parser.parse") };
  expect(warn).toHaveBeenCalledWith(expect.any(String), options);
  expect(JSON.stringify(warn.mock.calls)).not.toContain("secret");
});

test("a browser's connection reconnects once when it loses the socket of its second handover", async () => {
  const login = { user: "all", pass: "p" };
  const nc = await wsconnect({ ...transportOptions({ servers: [webSocketUrl] }, WAIT.timeout), ...login });
  onTestFinished(() => nc.close());
  const options = { authenticator: () => login, timeoutMs: WAIT.timeout, closed: new AbortController().signal };
  expect([await handOver(nc, options), await handOver(nc, options)]).toEqual([true, true]);
  const statuses = Array.fromAsync(nc.status(), ({ type }) => type);
  const lost = transportOf(nc);
  dropSocket(nc);
  await until("it has reconnected", () => transportOf(nc) !== lost && protocolOf(nc).connected);
  await nc.flush();
  await nc.close();
  expect((await statuses).filter((type) => type.endsWith("connect"))).toEqual(["disconnect", "reconnect"]);
});

test("a socket that stays open for replies answers the broker's pings", async () => {
  const { url } = await ownBroker({ lines: [USERS, `ping_interval: "250ms"`, "ping_max: 4"] });
  const moving = await open({ servers: [url], replyWithinMs: 60_000 });
  const old = transportOf(moving.nc);
  await moving.moveTo();
  const send = vi.spyOn(old.socket, "write");
  await until("it has answered many, or is closed", () => send.mock.calls.length > 8 || old.isClosed);
  expect(old.isClosed).toBe(false);
});

test.each(["the login", "the move"])(
  "a browser's connection reconnects after a socket error during %s",
  async (step) => {
    const login = { user: "all", pass: "p" };
    const nc = await wsconnect({ ...transportOptions({ servers: [webSocketUrl] }, WAIT.timeout), ...login });
    onTestFinished(() => nc.close());
    const original = transportOf(nc);
    const failSocket = () => (original.socket as unknown as WebSocket).dispatchEvent(new Event("error"));
    const moved = handOver(nc, {
      authenticator: () => login,
      timeoutMs: WAIT.timeout,
      closed: new AbortController().signal,
    });
    if (step === "the move") await untilHolding(nc);
    failSocket();
    expect(original.isClosed).toBe(false);
    const outcome = await moved.catch(({ code }) => code);
    expect(outcome).toBe(step === "the move" ? "unavailable" : false);
    await until("it has reconnected", () => transportOf(nc) !== original && protocolOf(nc).connected);
    await nc.flush();
  },
);

test.each(["close", "drain"])("%s during a handover sends what was published, and leaves no socket", async (end) => {
  const link = await startLink(broker.port);
  const moving = await open({ servers: [link.url] });
  const moved = moving.moveTo().catch(() => false);
  await untilHolding(moving.nc);
  await Promise.resolve(moving.nc.publish("last"));
  await Promise.all([moving[end](), moved]);
  await expect.poll(link.connections).toBe(0);
  expect(link.forwardedText()).toContain("PUB last");
});

test("the new login's permissions apply to existing subscriptions", async () => {
  const moving = await open();
  const [secret, other] = [await tap(moving.nc, "secret"), await tap(moving.nc, "other")];
  for (const user of ["all", "narrow"]) {
    await moving.moveTo(user);
    moving.nc.publish("secret");
    moving.nc.publish("other");
    await moving.nc.flush();
  }
  expect([secret.messages.length, other.messages.length]).toEqual([1, 2]);
  expect(moving.statuses).toEqual(["refused"]);
});

test("a responder that may only reply answers requests from before, during and after a handover", async () => {
  const caller = await open();
  const responder = await open({ authenticator: { user: "responder", pass: () => "p" }, replyWithinMs: 60_000 });
  const replies: (() => boolean)[] = [];
  responder.nc.subscribe("question", {
    queue: "group",
    callback: (_error, message) => {
      const onSameSocket = pinSocket(responder.nc);
      replies.push(() => onSameSocket(() => message.respond("yes")));
    },
  });
  await responder.nc.flush();
  const ask = async () => (await caller.nc.request("question", "", WAIT)).string();
  const answers = [ask(), ask()];
  await until("both have arrived", () => replies.length === 2);
  const moved = responder.moveTo("responder");
  await untilHolding(responder.nc);
  replies.shift()!();
  answers.push(ask());
  await moved;
  answers.push(ask());
  await until("all have arrived", () => replies.length === 3);
  for (const reply of replies) reply();
  expect(await Promise.all(answers)).toEqual(["yes", "yes", "yes", "yes"]);
});

test("a rejected credential is reported and tried again, while the connection keeps working", async () => {
  const { url } = await ownBroker({ lines: ["authorization { token: right }"] });
  let credential = { token: "right", expires: Date.now() / 1000 + 1 };
  const authenticator = { jwt: () => "", token: () => credential.token, expires: () => credential.expires };
  const { nc, statuses } = await open({ servers: [url], authenticator });
  credential = { token: "wrong", expires: credential.expires + 60 };
  await until("the failure is reported", () => statuses.includes("unrenewed"));
  await nc.flush();
  credential.token = "right";
  await until("it has moved", () => statuses.includes("renewed"));
  expect(new Set(statuses)).toEqual(new Set(["unrenewed", "renewed"]));
});

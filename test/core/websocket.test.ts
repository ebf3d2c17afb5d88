/** Connections over WebSocket, to a real broker's listener. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectNats } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type ConnectOptions, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { formatJoinLink, linkAddress, parseJoinLink } from "../../shared/identity/contract/join-link.ts";
import { resolveTarget } from "../../shared/sdk/session/options.ts";
import { type TestBroker, freePort, startBroker } from "../support/broker/nats-server.ts";
import { ownBroker } from "../support/broker/own-broker.ts";
import { newAuthority } from "../support/http/certificates.ts";

let broker: TestBroker;
let port: number;

beforeAll(async () => {
  port = await freePort();
  broker = await startBroker({ lines: [`websocket { listen: "127.0.0.1:${port}", no_tls: true }`] });
});
afterAll(() => broker.stop());

async function open(server: string, options: Partial<ConnectOptions> = {}) {
  const defaults = { name: "test", inboxPrefix: "_INBOX_test", reconnect: { kind: "endless" } } as const;
  const connection = await openConnection({ ...defaults, servers: [server], ...options });
  onTestFinished(() => connection.close());
  return connection;
}

test("WebSocket and TCP connections of one process each reconnect in their own way, and carry large messages", async () => {
  const [web, tcp] = [await open(`ws://127.0.0.1:${port}/any/path`), await open(broker.url)];
  // An application may use nats.js too, which must not change the transport of these connections.
  await (await connectNats({ servers: broker.url })).close();
  tcp.nc.subscribe("echo", { callback: (_error, message) => void message.respond(message.data) });
  await broker.kill();
  await expect.poll(() => [web.isUp(), tcp.isUp()]).toEqual([false, false]);
  await broker.restart();
  await Promise.all([web.up(30_000), tcp.up(30_000)]);
  await tcp.nc.flush();
  const payload = randomBytes(1_000_000);
  expect(payload.equals((await web.nc.request("echo", payload, { timeout: 30_000 })).data)).toBe(true);
});

test("wss:// needs a trusted certificate", async () => {
  const [authority, securePort] = [newAuthority(), await freePort()];
  const file = (name: string): string => join(broker.folder, name);
  for (const [name, text] of Object.entries({ ...authority.issue(), ca: authority.ca }))
    writeFileSync(file(name), text);
  const tls = `tls { cert_file: "${file("cert")}", key_file: "${file("key")}" }`;
  await ownBroker({ lines: [`websocket { listen: "127.0.0.1:${securePort}", ${tls} }`] });
  const server = `wss://127.0.0.1:${securePort}`;
  await expect(open(server)).rejects.toMatchObject({
    code: "failed-precondition",
    next: expect.stringContaining("NODE_EXTRA_CA_CERTS"),
  });
  await (await open(server, { tls: { caFile: file("ca") } })).nc.flush();
  await (await open(server, { tls: { ca: authority.ca } })).nc.flush();
});

test("a listener without TLS works although the broker's ordinary port requires TLS", async () => {
  const plainPort = await freePort();
  const file = (name: string): string => join(broker.folder, `ordinary-${name}`);
  const { cert, key } = newAuthority().issue();
  writeFileSync(file("cert"), cert);
  writeFileSync(file("key"), key);
  const tls = `tls { cert_file: "${file("cert")}", key_file: "${file("key")}" }`;
  await ownBroker({ lines: [tls, `websocket { listen: "127.0.0.1:${plainPort}", no_tls: true }`] });
  await expect((await open(`ws://127.0.0.1:${plainPort}`)).nc.flush()).resolves.toBeUndefined();
});

test.each([
  ["ws://TCP", "does not speak HTTP"],
  ["wss://TCP", "TLS handshake failed"],
  ["wss://WEB", "TLS handshake failed"],
  ["nats://WEB", "is an HTTP or WebSocket port"],
])("%s fails although the policy retries for ever", async (address, text) => {
  const server = address.replace("TCP", `127.0.0.1:${broker.port}`).replace("WEB", `127.0.0.1:${port}`);
  await expect(open(server)).rejects.toMatchObject({
    code: "failed-precondition",
    message: expect.stringContaining(text),
  });
});

test("a listener that is down or frozen is a temporary failure", async () => {
  const once = { reconnect: { kind: "bounded", attempts: 1 }, timeoutMs: 1000 } as const;
  await expect(open(`ws://127.0.0.1:${await freePort()}`, once)).rejects.toMatchObject({ code: "unavailable" });
  broker.freeze();
  onTestFinished(broker.thaw);
  await expect(open(`ws://127.0.0.1:${port}`, once)).rejects.toMatchObject({ code: "unavailable" });
});

test.each([
  { servers: ["ws://127.0.0.1:1", "nats://127.0.0.1:1"] },
  { servers: ["ws://user:secret@127.0.0.1:1"] },
  { servers: ["ws://127.0.0.1:1/a", "ws://127.0.0.1:1/b"] },
  { servers: ["ws://"] },
  { servers: ["ws://127.0.0.1:1"], tls: {} },
])("%j is refused before connecting", async (options) => {
  await expect(open("", options)).rejects.toMatchObject({ code: "bad-request" });
});

test.each([
  ["cotal+wss://example.com/main", "wss://example.com:443/"],
  ["cotal+wss://example.com:8443/a/nats/main?channel=general", "wss://example.com:8443/a/nats"],
  ["cotal+ws://[::1]/nats/main", "ws://[::1]:80/nats"],
])("the join link %s leads to %s", (text, address) => {
  const link = parseJoinLink(text);
  expect([linkAddress(link), link.space]).toEqual([address, "main"]);
  expect(parseJoinLink(formatJoinLink(link))).toEqual(link);
  expect(resolveTarget({ link: text, credentials: { kind: "open", actor: "a" } }).servers).toEqual([address]);
});

test.each(["cotals://example.com/nats/main", "cotal+wss://example.com/../main", "cotal+wss://example.com"])(
  "%s is not a join link",
  (text) => expect(() => parseJoinLink(text)).toThrow("invalid join link"),
);

/** Why WebSocket connections do not use `wsconnect` of nats.js, and the undocumented parts that they use instead. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { wsconnect } from "@nats-io/transport-node";
import { expect, onTestFinished, test, vi } from "vitest";
import { enablePooledWrites } from "../../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { connectTransport, transportOptions } from "../../../shared/core/broker/connection/transport.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { ownBroker } from "../../support/broker/own-broker.ts";
import { newAuthority } from "../../support/http/certificates.ts";

const transportOf = (nc) => nc.protocol.transport;

async function connectToOwnListener(options = {}) {
  const port = await freePort();
  await ownBroker({ lines: [`websocket { listen: "127.0.0.1:${port}", no_tls: true }`] });
  const nc = await wsconnect({ servers: `ws://127.0.0.1:${port}`, ...options });
  onTestFinished(() => nc.close().catch(() => undefined));
  return nc;
}

test("a connection from wsconnect sends Node's whole buffer pool in place of a pooled frame", async () => {
  const nc = await connectToOwnListener();
  enablePooledWrites(nc);
  const send = vi.spyOn(transportOf(nc).socket, "send").mockReturnValue(undefined);
  nc.publish("small");
  await expect.poll(() => send.mock.calls).toHaveLength(1);
  expect(send.mock.calls[0]![0].byteLength).toBeGreaterThanOrEqual(Buffer.poolSize);
});

test("a connection from wsconnect fails to close while it waits for a socket", async () => {
  let sockets = 0;
  const wsFactory = async (url) => ((sockets += 1) === 1 ? { socket: new WebSocket(url) } : new Promise(() => {}));
  const nc = await connectToOwnListener({ wsFactory, reconnectTimeWait: 10 });
  await nc.reconnect();
  await expect.poll(() => sockets).toBe(2);
  await expect(nc.close()).rejects.toThrow(TypeError);
});

test("the TCP transport takes its socket from dial and startTLS, for the first connection and for each later one", async () => {
  const [authority, port] = [newAuthority(), await freePort()];
  const { folder } = await ownBroker();
  const { cert, key } = authority.issue();
  writeFileSync(join(folder, "cert"), cert);
  writeFileSync(join(folder, "key"), key);
  const tls = `tls { cert_file: "${join(folder, "cert")}", key_file: "${join(folder, "key")}" }`;
  await ownBroker({ lines: [`websocket { listen: "127.0.0.1:${port}", ${tls} }`] });
  const options = transportOptions({ servers: [`wss://127.0.0.1:${port}`], tls: { ca: authority.ca } }, 30_000);
  const streams: unknown[] = [];
  const openStream = async (server) => {
    const stream = await options.openStream?.(server);
    streams.push(stream);
    return stream;
  };
  const nc = await connectTransport({ ...options, openStream, reconnectTimeWait: 10 });
  onTestFinished(() => nc.close());
  expect(nc.info?.tls_required).toBe(true);
  expect(transportOf(nc).socket).toBe(streams[0]);
  await nc.reconnect();
  await expect.poll(() => streams.length === 2 && transportOf(nc).connected).toBe(true);
  expect(transportOf(nc).socket).toBe(streams[1]);
  await nc.flush();
});

/** Why WebSocket connections do not use `wsconnect` of nats.js, and the undocumented parts that they use instead. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, wsconnect } from "@nats-io/transport-node";
import { NodeTransport } from "@nats-io/transport-node/lib/node_transport.js";
import { expect, onTestFinished, test } from "vitest";
import { transportOptions } from "../../../shared/core/broker/connection/transport.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { ownBroker } from "../../support/broker/own-broker.ts";
import { newAuthority } from "../../support/http/certificates.ts";

const transportOf = (nc) => nc.protocol.transport;

test("a connection from wsconnect reconnects over TCP once its process has opened a TCP connection", async () => {
  const port = await freePort();
  const broker = await ownBroker({ lines: [`websocket { listen: "127.0.0.1:${port}", no_tls: true }`] });
  const web = await wsconnect({ servers: `ws://127.0.0.1:${port}`, reconnectTimeWait: 10 });
  onTestFinished(() => web.close());
  expect(transportOf(web)).not.toBeInstanceOf(NodeTransport);
  await (await connect({ servers: broker.url })).close();
  await web.reconnect();
  await expect.poll(() => transportOf(web)).toBeInstanceOf(NodeTransport);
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
  const nc = await connect({ ...options, openStream, reconnectTimeWait: 10 });
  onTestFinished(() => nc.close());
  expect(nc.info?.tls_required).toBe(true);
  expect(transportOf(nc).socket).toBe(streams[0]);
  await nc.reconnect();
  await expect.poll(() => streams.length === 2 && transportOf(nc).connected).toBe(true);
  expect(transportOf(nc).socket).toBe(streams[1]);
  await nc.flush();
});

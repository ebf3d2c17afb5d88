/** The installed nats.js is the one whose source was read, and has the undocumented members that Cotal uses. */
import { createRequire, findPackageJSON } from "node:module";
import { ProtocolHandler, connect, wsconnect } from "@nats-io/transport-node";
import { expect, onTestFinished, test } from "vitest";
import manifest from "../../../package.json" with { type: "json" };
import { CLIENT_MANIFEST } from "../../../scripts/client/manifest.ts";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { CHECKED_NATS_VERSION, checkInternals } from "../../../shared/core/broker/connection/nats-adapter/internals.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { ownBroker } from "../../support/broker/own-broker.ts";

const CHECK_ADAPTER =
  "Compare shared/core/broker/connection/nats-adapter, above all broker-socket.ts and handover.ts, with protocol.js, " +
  "parser.js and ws_transport.js of @nats-io/nats-core, and node_transport.js of @nats-io/transport-node. Run " +
  "test/core/handover.slow.test.ts, test/core/facts and test/browser/client.slow.test.ts. Then update internals.ts";

const fromHere = createRequire(import.meta.url);
const fromTransport = createRequire(fromHere.resolve("@nats-io/transport-node"));

test.for(["@nats-io/nats-core", "@nats-io/transport-node"] as const)(
  "%s is pinned and installed at the checked version",
  (name) => {
    const version = CHECKED_NATS_VERSION;
    const installedVersion = (require: NodeJS.Require) => {
      const file = findPackageJSON(name, require.resolve(name));
      return require(file!).version;
    };
    const versions = {
      cotal: manifest.dependencies[name],
      client: CLIENT_MANIFEST.dependencies[name],
      installed: installedVersion(fromHere),
      usedByTransport: installedVersion(fromTransport),
    };
    expect(versions, `${CHECK_ADAPTER}`).toEqual({
      cotal: version,
      client: version,
      installed: version,
      usedByTransport: version,
    });
  },
);

test("connections over TCP and over the browser's transport have every internal", async () => {
  const port = await freePort();
  const { url } = await ownBroker({ lines: [`websocket { listen: "127.0.0.1:${port}", no_tls: true }`] });
  const connections = [
    await wsconnect({ servers: `ws://127.0.0.1:${port}`, inboxPrefix: "_INBOX_test" }),
    await connect({ servers: url, inboxPrefix: "_INBOX_test" }),
  ];
  for (const nc of connections) onTestFinished(() => nc.close());
  for (const nc of connections) expect(checkInternals(nc)?.message, `${CHECK_ADAPTER}`).toBeUndefined();
});

test("without an internal, connecting fails at once and names it", async () => {
  const { url } = await ownBroker();
  const open = () =>
    openConnection({ servers: [url], name: "test", inboxPrefix: "_INBOX_test", reconnect: { kind: "endless" } });
  await (await open()).close();

  const toError = Object.getOwnPropertyDescriptor(ProtocolHandler, "toError")!;
  onTestFinished(() => void Object.defineProperty(ProtocolHandler, "toError", toError));
  Reflect.deleteProperty(ProtocolHandler, "toError");
  await expect(open()).rejects.toMatchObject({
    code: "failed-precondition",
    message: expect.stringContaining("lacks internals that Cotal uses: ProtocolHandler.toError"),
  });
});

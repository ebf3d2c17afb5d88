/**
 * Lets the TCP transport of nats.js use any stream in place of its socket. `test/core/facts/websocket-transport.test.ts`
 * fails if an upgrade changes the methods that this replaces.
 */
import type { Duplex } from "node:stream";
import type { ConnectionOptions } from "@nats-io/transport-node";
import { NodeTransport } from "@nats-io/transport-node/lib/node_transport.js";
import { missingInternals } from "./internals.ts";

type Server = { readonly src: string };
export type TransportOptions = ConnectionOptions & { readonly openStream?: (server: Server) => Promise<Duplex> };
type Transport = {
  readonly socket: unknown;
  connect: (server: Server, options: TransportOptions) => Promise<void>;
};

const REPLACED_METHODS = ["connect", "dial", "startTLS"];

let isEnabled = false;

/** Makes nats.js honour the option `openStream`. Connections without that option are not affected. */
export function enableOpenStream(): void {
  if (isEnabled) return;
  const missing = REPLACED_METHODS.filter((name) => !(name in NodeTransport.prototype));
  if (missing.length > 0) throw missingInternals(missing.map((name) => `NodeTransport.${name}`));
  isEnabled = true;
  const prototype = NodeTransport.prototype as unknown as Transport;
  const { connect } = prototype;
  prototype.connect = function (this: Transport, server, options) {
    if (options.openStream !== undefined) {
      // A listener with its own certificate asks for TLS in its greeting, although the WebSocket already has it.
      Object.assign(this, { dial: options.openStream, startTLS: async () => this.socket });
    }
    return connect.call(this, server, options);
  };
}

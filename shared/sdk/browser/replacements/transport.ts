/** Replaces `core/broker/connection/transport.ts`, and connects with the browser's WebSocket. */
import type { ConnectionOptions, TlsOptions, WsConnectionOptions } from "@nats-io/nats-core";
import { parseWebSocketAddresses } from "../../../core/broker/connection/websocket-address.ts";
import { ErrorCode, notExecuted } from "../../../core/contract/errors.ts";

export { wsconnect as connectTransport } from "@nats-io/nats-core";

type Target = { readonly servers: readonly string[]; readonly tls?: TlsOptions };

export function transportOptions({ servers, tls }: Target, timeoutMs: number): ConnectionOptions & WsConnectionOptions {
  return {
    servers: [...parseWebSocketAddresses(servers, tls).values()].map(({ href }) => href),
    timeout: timeoutMs,
    // The addresses that brokers advertise are behind the proxy.
    ignoreClusterUpdates: true,
    wsFactory: async (url) => ({ socket: openSocket(url), encrypted: url.startsWith("wss:") }),
  };
}

function openSocket(url: string): WebSocket {
  try {
    return new WebSocket(url);
  } catch {
    const next = "on a page that is served over HTTPS, use a wss:// address";
    throw notExecuted(ErrorCode.FailedPrecondition, `the browser forbids a WebSocket to ${url}`, next);
  }
}

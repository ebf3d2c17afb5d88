/** Reads the addresses of a cluster's brokers from one text, the form in which settings and arguments pass them on. */
import type { TlsOptions } from "@nats-io/transport-node";
import { isWebSocketAddress } from "./websocket-address.ts";

/** The path of a WebSocket address may contain a comma. */
const COMMA_BEFORE_SCHEME = /,(?=\s*[a-z]+:\/\/)/i;

export function splitAddresses(text: string): string[] {
  const separator = isWebSocketAddress(text.trim()) ? COMMA_BEFORE_SCHEME : ",";
  return text.split(separator).map((address) => address.trim());
}

/** The connection options for these addresses. If one of them asks for TLS, every broker must offer it. */
export function brokersAt(text: string): { readonly servers: string[]; readonly tls?: TlsOptions } {
  const servers = splitAddresses(text);
  return servers.some((address) => address.startsWith("tls:")) ? { servers, tls: {} } : { servers };
}

/** Recognises and parses the `ws://` and `wss://` addresses of a broker. */
import type { TlsOptions } from "@nats-io/transport-node";
import { badRequest } from "../../contract/errors.ts";

export const isWebSocketAddress = (server: string): boolean => /^wss?:\/\//i.test(server);

/** Returns each URL by its `host:port`, which is the form that nats.js understands. Throws `bad-request`. */
export function parseWebSocketAddresses(servers: readonly string[], tls?: TlsOptions): ReadonlyMap<string, URL> {
  const urls = new Map<string, URL>();
  for (const server of servers) {
    const url = parseAddress(server);
    const isEncrypted = url.protocol === "wss:";
    if (!isEncrypted && tls !== undefined && tls !== null) {
      throw badRequest(`TLS is required, but ${url.origin} is not encrypted`, "use a wss:// address");
    }
    const hostAndPort = `${url.hostname}:${url.port || (isEncrypted ? 443 : 80)}`;
    if ((urls.get(hostAndPort) ?? url).href !== url.href) {
      throw badRequest(`two broker addresses are at ${hostAndPort}`, "give one address for each host and port");
    }
    urls.set(hostAndPort, url);
  }
  return urls;
}

/** The errors do not quote the address, which may contain a secret. */
function parseAddress(server: string): URL {
  if (!isWebSocketAddress(server)) {
    throw badRequest("the broker addresses mix WebSocket with other kinds", "use only ws:// and wss://, or neither");
  }
  const url = URL.canParse(server) ? new URL(server) : undefined;
  if (url === undefined || `${url.username}${url.password}${url.search}${url.hash}` !== "") {
    throw badRequest("invalid WebSocket address", "write wss://host[:port][/path], without a secret, a query or a #");
  }
  return url;
}

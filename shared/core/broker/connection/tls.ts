/** The TLS options that are passed to nats.js. */
import type { Socket } from "node:net";
import { type PeerCertificate, checkServerIdentity } from "node:tls";
import type { TlsOptions } from "@nats-io/transport-node";

type Target = { readonly servers: readonly string[]; readonly tls?: TlsOptions };

/** A `tls://` address requires TLS. nats.js itself ignores the scheme. */
export function tlsOptions({ servers, tls }: Target): { readonly tls?: TlsOptions } {
  // JavaScript callers can pass `null`, which turns TLS off in nats.js.
  if (tls === null) return { tls };
  if (tls === undefined && !servers.some((server) => server.startsWith("tls://"))) return {};
  const checked = { checkServerIdentity: checkDialedAddress, ...tls };
  return { tls: checked };
}

/**
 * Accepts a certificate for "localhost" on the loopback interface, even if the server was given by its IP address.
 * Node passes the options of `tls.connect` as `this`.
 */
export function checkDialedAddress(
  this: { readonly socket?: Pick<Socket, "remoteAddress"> } | undefined,
  host: string,
  certificate: PeerCertificate,
): Error | undefined {
  const address = this?.socket?.remoteAddress;
  if (address === undefined || (host !== "localhost" && host !== address))
    return checkServerIdentity(host, certificate);
  const isLoopback = address === "::1" || address.startsWith("127.");
  if (isLoopback && checkServerIdentity("localhost", certificate) === undefined) return undefined;
  return checkServerIdentity(address, certificate);
}

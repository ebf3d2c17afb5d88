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
 * For a server given by its IP address, nats.js passes Node no host, so Node compares the certificate with "localhost".
 * This function compares the certificate with the IP address, and accepts "localhost" only on the loopback interface.
 * Node passes the options of `tls.connect` as `this`.
 */
export function checkDialedAddress(
  this: { readonly socket?: Pick<Socket, "remoteAddress"> } | undefined,
  host: string,
  certificate: PeerCertificate,
): Error | undefined {
  const address = this?.socket?.remoteAddress;
  const error = checkServerIdentity(host, certificate);
  if (host !== "localhost" || address === undefined) return error;
  const isLoopback = address === "::1" || address.startsWith("127.");
  return isLoopback && error === undefined ? undefined : checkServerIdentity(address, certificate);
}

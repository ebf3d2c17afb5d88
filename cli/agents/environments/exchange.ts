/** Decides whether an environment's manager may send its secrets to the token exchange or the broker without TLS (§13.6). */
import { splitAddresses } from "../../../shared/core/broker/connection/addresses.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { STRICT_VARIABLE, isStrict } from "../../../shared/core/strict.ts";
import { isLoopback } from "../../../shared/core/http/proxy.ts";

/** Returns the bootstrap file's `plaintext`. In strict mode, throws for an `http:` exchange on another machine. */
export function allowsPlaintext(exchange: string): boolean {
  const url = URL.canParse(exchange) ? new URL(exchange) : undefined;
  if (url?.protocol !== "http:" || isLoopback(url.hostname)) return false;
  if (!isStrict()) return true;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the exchange at ${url.host} is not on this machine, so ${STRICT_VARIABLE} requires TLS`,
    "pass its https address with --exchange",
  );
}

/** Throws unless secrets that are sent to this broker travel over TLS, or stay on this machine. */
export function assertPrivateBroker(addresses: string): void {
  if (splitAddresses(addresses).every(isPrivateAddress)) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "an environment can register at a broker on another machine only over TLS",
    "pass its tls:// or wss:// address with --broker",
  );
}

function isPrivateAddress(server: string): boolean {
  const url = server.includes("://") ? server : `nats://${server}`;
  const { protocol = "", hostname = "" } = URL.canParse(url) ? new URL(url) : {};
  return protocol === "tls:" || protocol === "wss:" || isLoopback(hostname);
}

/** Decides whether an environment's manager may send its secrets to the token exchange without TLS (§13.6). */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { STRICT_VARIABLE, isStrict } from "../../../shared/core/strict.ts";
import { isLoopback } from "../../../shared/identity/client/exchange.ts";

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

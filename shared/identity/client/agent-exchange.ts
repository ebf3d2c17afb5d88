/** Locates the token exchange for a managed agent, which must not hold the loopback listener's access secret. */
import { readFileSync } from "node:fs";
import { AGENT_PATH_PREFIX, LocalExchangeFile } from "../contract/exchange.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import type { ExchangeAt } from "./exchange.ts";

/**
 * `where` is the URL of either listener, or the path of a local space's exchange file. The file is read for every
 * request, because a restart changes the port. Use an `http:` URL only on a private network.
 */
export function agentExchange(where: string): () => ExchangeAt {
  return () => ({ url: `${exchangeUrlAt(where)}${AGENT_PATH_PREFIX}`, plaintext: true });
}

/** The listener's URL, without a final slash. */
export const exchangeUrlAt = (where: string): string =>
  (/^https?:\/\//.test(where) ? where : readUrl(where)).replace(/\/$/, "");

function readUrl(path: string): string {
  try {
    return LocalExchangeFile.parse(JSON.parse(readFileSync(path, "utf8"))).url;
  } catch {
    // The cause is omitted because it may quote the access secret.
    throw notExecuted(
      ErrorCode.Unavailable,
      `cannot read the address of the token exchange from ${path}`,
      "check that the auth service is running: cotal doctor",
    );
  }
}

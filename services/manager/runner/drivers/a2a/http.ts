/**
 * The only way in which an A2A agent's runner makes HTTP requests.
 *
 * Invariants
 * 1. Every address is checked against the allowed origins, also after a redirect.
 * 2. The persona's headers go only to the origin of its `url`.
 * 3. No reply is read beyond `MAX_REPLY_BYTES`.
 */
import { httpUrl } from "../../../../../shared/agents/files/a2a-fields.ts";
import { type A2aServer, ORIGINS_VARIABLE } from "../../../../../shared/agents/programs/a2a-server.ts";
import { systemCode } from "../../../../../shared/core/contract/errors.ts";
import type { ConditionCode } from "../driver.ts";

export const MAX_REPLY_BYTES = 32 * 2 ** 20;
const MAX_REDIRECTS = 3;

/** The server cannot take any request at present, so requests wait. */
export class ServerOutage extends Error {
  readonly condition: ConditionCode;
  /** False if the server has certainly not started on the request. */
  readonly mayHaveArrived: boolean;

  constructor(message: string, condition: ConditionCode, mayHaveArrived: boolean) {
    super(message);
    this.condition = condition;
    this.mayHaveArrived = mayHaveArrived;
  }
}

/** The server has exceeded a limit. Reading the same reply in another way would not help. */
export class LimitExceeded extends Error {}

const OUTAGES: Readonly<Record<number, ConditionCode>> = {
  401: "auth",
  429: "overloaded",
  502: "server",
  503: "server",
  504: "server",
};
/** Errors that occur only after the connection was made. */
const BROKEN_CONNECTION = new Set(["ECONNRESET", "EPIPE", "UND_ERR_SOCKET"]);

export const isAllowed = ({ origins }: A2aServer, url: URL | undefined): url is URL =>
  url !== undefined && origins.includes(url.origin);

export const notAllowed = (url: URL | undefined): Error =>
  new Error(
    url === undefined ? "it names an invalid address" : `it names ${url.origin}, which is not in ${ORIGINS_VARIABLE}`,
  );

export function restrictedFetch(server: A2aServer): typeof fetch {
  const ownOrigin = new URL(server.url).origin;
  return async (input, init = {}) => {
    let url = httpUrl(input instanceof Request ? input.url : input.toString());
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects += 1) {
      if (!isAllowed(server, url)) throw notAllowed(url);
      const headers = new Headers(init.headers);
      if (url.origin === ownOrigin)
        for (const [name, value] of Object.entries(server.headers)) headers.set(name, value);
      const response: Response = await fetch(url, { ...init, headers, redirect: "manual" }).catch(throwNetworkError);

      const { status } = response;
      const [outage, location] = [
        OUTAGES[status],
        status >= 300 && status < 400 ? response.headers.get("location") : null,
      ];
      if (outage === undefined && location === null) return withSizeLimit(response);
      await response.body?.cancel();
      if (outage !== undefined) throw new ServerOutage(`it answers with HTTP ${status}`, outage, status === 504);
      url = httpUrl(location ?? "", url);
    }
    throw new Error(`it redirects more than ${MAX_REDIRECTS} times`);
  };
}

function throwNetworkError(error: unknown): never {
  // An abort has no cause.
  if (!(error instanceof Error) || !(error.cause instanceof Error)) throw error;
  const code = systemCode(error.cause) ?? error.cause.message;
  if (code === "UND_ERR_HEADERS_TIMEOUT") throw new Error("it sent no reply for five minutes");
  if (error.cause.name === "HTTPParserError") throw new Error("its reply is not HTTP");
  throw new ServerOutage(`the connection failed (${code})`, "server", BROKEN_CONNECTION.has(code));
}

function withSizeLimit(response: Response): Response {
  if (response.body === null) return response;
  let bytes = 0;
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform: (chunk, output) => {
      bytes += chunk.length;
      if (bytes > MAX_REPLY_BYTES) throw new LimitExceeded(`its reply is over ${MAX_REPLY_BYTES / 2 ** 20} MiB`);
      output.enqueue(chunk);
    },
  });
  return new Response(response.body.pipeThrough(counter), response);
}

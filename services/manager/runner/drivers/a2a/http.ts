/**
 * The only way in which an A2A agent's runner makes HTTP requests.
 *
 * Invariants
 * 1. Every address is checked against the allowed origins, also after a redirect.
 * 2. The persona's headers and its token go only to the origin of its `url`.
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

/** Returns the current token. `refused` is one that the server has just answered with 401. */
export type TokenSource = (refused?: string) => Promise<string>;

/** The server has exceeded a limit. Reading the same reply in another way would not help. */
export class LimitExceeded extends Error {}

const OUTAGES: Readonly<Record<number, ConditionCode>> = {
  401: "auth",
  429: "overloaded",
  502: "server",
  503: "server",
  504: "server",
};
/** A proxy gives these also if it has passed the request on. */
const GATEWAY_ERRORS = new Set([502, 504]);
/** Errors that occur only after the connection was made. */
const BROKEN_CONNECTION = new Set(["ECONNRESET", "EPIPE", "UND_ERR_SOCKET"]);

export const isAllowed = ({ origins }: A2aServer, url: URL | undefined): url is URL =>
  url !== undefined && origins.includes(url.origin);

export const notAllowed = (url: URL | undefined): Error =>
  new Error(
    url === undefined ? "it names an invalid address" : `it names ${url.origin}, which is not in ${ORIGINS_VARIABLE}`,
  );

/** Whether the connection broke while a reply was being read. */
export const isBrokenReply = (error: unknown): boolean => error instanceof TypeError && error.message === "terminated";

export function restrictedFetch(server: A2aServer, tokens: TokenSource | undefined): typeof fetch {
  const ownOrigin = new URL(server.url).origin;
  const sendOnce = (url: URL, init: RequestInit, token?: string): Promise<Response> => {
    const headers = new Headers(init.headers);
    if (url.origin === ownOrigin) for (const [name, value] of Object.entries(server.headers)) headers.set(name, value);
    if (token !== undefined) headers.set("authorization", `Bearer ${token}`);
    return fetch(url, { ...init, headers, redirect: "manual" }).catch(throwNetworkError);
  };
  const send = async (url: URL, init: RequestInit): Promise<Response> => {
    if (tokens === undefined || url.origin !== ownOrigin) return sendOnce(url, init);
    const token = await tokens();
    const response = await sendOnce(url, init, token);
    if (response.status !== 401) return response;
    await response.body?.cancel();
    const renewed = await tokens(token);
    return renewed === token ? response : sendOnce(url, init, renewed);
  };
  return async (input, init = {}) => {
    let url = httpUrl(input instanceof Request ? input.url : input.toString());
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects += 1) {
      if (!isAllowed(server, url)) throw notAllowed(url);
      const response: Response = await send(url, init);

      const { status } = response;
      const [outage, location] = [
        OUTAGES[status],
        status >= 300 && status < 400 ? response.headers.get("location") : null,
      ];
      if (outage === undefined && location === null) return withSizeLimit(response);
      await response.body?.cancel();
      if (outage !== undefined)
        throw new ServerOutage(`it answers with HTTP ${status}`, outage, GATEWAY_ERRORS.has(status));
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
  const { syscall } = error.cause as NodeJS.ErrnoException;
  const wasConnected = BROKEN_CONNECTION.has(code) || syscall === "read" || syscall === "write";
  throw new ServerOutage(`the connection failed (${code})`, "server", wasConnected);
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

/** The `fetch` with which a runner calls a model or an MCP server. */
import { Readable, Transform, pipeline } from "node:stream";
import { systemCode } from "../../../shared/core/contract/errors.ts";
import { sendRequest } from "../../../shared/core/http/client.ts";

const MAX_REPLY_BYTES = 64 * 2 ** 20;
const WITHOUT_BODY: readonly number[] = [204, 205, 304];
/** Errors that occur before any of the request has been sent. */
const UNSENT = /^(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH)$/;

export class ConnectionFailure extends Error {
  readonly mayHaveArrived: boolean;

  constructor({ host }: URL, cause: unknown) {
    const code = systemCode(cause) ?? (cause instanceof Error ? cause.message : "unknown cause");
    super(`the connection to ${host} failed (${code})`);
    this.mayHaveArrived = !UNSENT.test(code);
  }
}

/**
 * Node's own `fetch` ignores `HTTPS_PROXY`, and gives up on a model that is silent for five minutes. This one also follows no
 * redirect, which would take the key or the conversation to another server. Its callers send only text.
 */
export const streamingFetch: typeof fetch = async (input, init = {}) => {
  const url = new URL(input instanceof Request ? input.url : input);
  const { method = "GET", body } = init;
  const signal = init.signal ?? undefined;
  const headers = Object.fromEntries(new Headers(init.headers));
  const response = await sendRequest(url, {
    method,
    headers,
    body: typeof body === "string" ? body : undefined,
    signal,
  }).catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw new ConnectionFailure(url, cause);
  });

  const { statusCode: status = 0, statusMessage: statusText = "", headersDistinct } = response;
  const received = Object.entries(headersDistinct).map(([name, values = []]): [string, string] => [
    name,
    values.join(", "),
  ]);
  if (WITHOUT_BODY.includes(status)) {
    response.resume();
    return new Response(null, { status, statusText, headers: received });
  }
  // The reader of the result gets any error.
  const limited = pipeline(response, sizeLimit(), () => undefined);
  return new Response(Readable.toWeb(limited) as ReadableStream<Uint8Array>, { status, statusText, headers: received });
};

function sizeLimit(): Transform {
  let bytes = 0;
  return new Transform({
    transform: (chunk: Buffer, _encoding, done) => {
      bytes += chunk.length;
      done(bytes > MAX_REPLY_BYTES ? new Error(`the reply is over ${MAX_REPLY_BYTES / 2 ** 20} MiB`) : null, chunk);
    },
  });
}

/** The interface of `fetch` on top of `http/client.ts`, with a size limit. It is for outside services, such as a forge. */
import type { IncomingMessage } from "node:http";
import { CotalError } from "./contract/errors.ts";
import { sendRequest } from "./http/client.ts";
import { REDIRECTS, readResponse } from "./http/response.ts";

type Init = RequestInit & { readonly ca?: string | undefined };

const MAX_REDIRECTS = 20;

/**
 * Fetches and buffers a response. Throws `resource-exhausted` if its body is larger than `maxBytes`. `ca` replaces the
 * certificates that Node trusts. Only a GET follows redirects, and without its headers, which may hold secrets.
 *
 * Other failures are as for `fetch`, which libraries rely on: the signal's reason, or a `TypeError` with a cause.
 */
export async function fetchBounded(url: URL, init: Init, maxBytes: number, onData?: () => void): Promise<Response> {
  try {
    const response = await send(url, init);
    const body = await readResponse(response, maxBytes, onData);
    const { statusCode: status = 0, statusMessage: statusText = "", headersDistinct } = response;
    const headers = Object.entries(headersDistinct).flatMap(([name, values = []]) =>
      values.map((value): [string, string] => [name, value]),
    );
    return new Response(body.length === 0 ? null : body, { status, statusText, headers });
  } catch (cause) {
    init.signal?.throwIfAborted();
    throw cause instanceof CotalError ? cause : new TypeError("fetch failed", { cause });
  }
}

async function send(url: URL, { ca, signal, ...init }: Init, redirects = 0): Promise<IncomingMessage> {
  // A `Request` encodes each kind of body, and sets its content type.
  const request = new Request(url, init);
  const { method, redirect } = request;
  const body = request.body === null ? undefined : Buffer.from(await request.arrayBuffer());
  const headers = Object.fromEntries(request.headers);
  const response = await sendRequest(url, { method, headers, body, ca, signal: signal ?? undefined });
  if (redirect === "manual" || !REDIRECTS.has(response.statusCode ?? 0)) return response;

  response.destroy();
  const { location } = response.headers;
  if (redirect === "error" || method !== "GET" || location === undefined) throw new Error("unexpected redirect");
  if (redirects === MAX_REDIRECTS) throw new Error("too many redirects");
  return send(new URL(location, url), { ca, signal: signal ?? null }, redirects + 1);
}

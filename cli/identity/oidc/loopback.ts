/**
 * The loopback listener that receives the provider's redirect for one sign-in (RFC 8252, 7.3).
 *
 * Invariants
 * 1. It listens on 127.0.0.1 and closes when the sign-in ends.
 * 2. Requests without this sign-in's `state` are rejected with no effect, so another web page can neither complete nor
 *    abort the sign-in.
 * 3. Only the first valid callback is accepted. Its parameters are never echoed in a page.
 */
import { type IncomingMessage, type Server, type ServerResponse, createServer } from "node:http";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isSameSecret } from "../../../shared/core/keys/same-secret.ts";

const HOST = "127.0.0.1";
const CALLBACK_PATH = "/callback";
const MAX_CONNECTIONS = 32;
const MAX_HEADER_BYTES = 16 * 1024;
const REQUEST_TIMEOUT_MS = 10_000;

export type Loopback = {
  readonly redirect: string;
  /** The callback URL, with the authorization code or an error. */
  readonly answer: Promise<URL>;
  readonly close: () => void;
};

export async function listenForCallback(state: string, port = 0): Promise<Loopback> {
  let resolveCallback = (_url: URL): void => undefined;
  const answer = new Promise<URL>((resolve) => {
    resolveCallback = resolve;
  });
  let isAnswered = false;
  const server = createServer(
    { maxHeaderSize: MAX_HEADER_BYTES, requestTimeout: REQUEST_TIMEOUT_MS },
    (request, response) => {
      const url = isAnswered ? undefined : parseCallback(request, hostOf(server), state);
      if (url === undefined) return sendPage(response, 400, "This request does not match the sign-in in progress.");
      isAnswered = true;
      sendPage(response, 200, "You can close this page and return to the terminal.");
      resolveCallback(url);
    },
  );
  server.maxConnections = MAX_CONNECTIONS;
  server.headersTimeout = REQUEST_TIMEOUT_MS;
  await listen(server, port);
  return {
    redirect: `http://${hostOf(server)}${CALLBACK_PATH}`,
    answer,
    close: () => {
      server.close();
      // Let the response in progress finish.
      server.closeIdleConnections();
      server.unref();
    },
  };
}

function listen(server: Server, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", ({ code }: NodeJS.ErrnoException) => {
      const message = `cannot listen for the sign-in redirect on port ${port} (${code})`;
      reject(notExecuted(ErrorCode.FailedPrecondition, message, "free that port, or use cotal login --device"));
    });
    server.listen(port, HOST, () => resolve());
  });
}

function hostOf(server: Server): string {
  const address = server.address();
  return `${HOST}:${typeof address === "object" && address !== null ? address.port : 0}`;
}

function parseCallback({ method, headers, url = "" }: IncomingMessage, host: string, state: string): URL | undefined {
  // The Host check prevents DNS rebinding.
  if (method !== "GET" || headers.host !== host || !url.startsWith(`${CALLBACK_PATH}?`)) return undefined;
  const base = `http://${host}`;
  if (!URL.canParse(url, base)) return undefined;
  const received = new URL(url, base);
  const [receivedState = "", ...extra] = received.searchParams.getAll("state");
  return extra.length === 0 && isSameSecret(receivedState, state) ? received : undefined;
}

function sendPage(response: ServerResponse, status: number, text: string): void {
  response
    .writeHead(status, {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": "default-src 'none'; frame-ancestors 'none'",
      "cache-control": "no-store",
      "referrer-policy": "no-referrer",
      "x-content-type-options": "nosniff",
      connection: "close",
    })
    .end(`<!doctype html><title>cotal</title><p>${text}</p>`);
}

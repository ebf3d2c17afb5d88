/**
 * Takes the place of a space's token exchange while the daemons do not serve the space. A client in another language,
 * or with an earlier SDK, knows only the exchange's file. Its request wakes the space, and is then passed on.
 *
 * Invariants
 * 1. The exchange's file is written only while the space is closed, so the auth service always writes it last.
 * 2. The auth service decides every request. It gets its own access secret only from a caller that had the one in the file.
 * 3. A listener stays open until the launcher stops, because a client may use one address for several requests. Its
 *    access secret therefore outlives those of the auth service.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import {
  type IncomingMessage,
  type Server,
  type ServerResponse,
  createServer,
  request as httpRequest,
} from "node:http";
import type { AddressInfo } from "node:net";
import { pipeline } from "node:stream";
import { ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { tryReadFile, unlessFailing } from "../../shared/core/files.ts";
import { isSameSecret } from "../../shared/core/keys/same-secret.ts";
import { ExchangeHeader, LocalExchangeFile } from "../../shared/identity/contract/exchange.ts";
import { isClosed } from "../../shared/identity/keys/closed-spaces.ts";
import { newAccessSecret, removeExchangeFile, writeExchangeFile } from "../../shared/identity/keys/exchange-file.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { LOOPBACK, launcherPaths } from "../state/state-folder.ts";
import type { SpaceLocation } from "./notifier.ts";
import { wakeSpace } from "./wake.ts";

type Listener = { readonly server: Server; readonly capability: string };

/** Returns a function that puts the address of a closed space's listener in the exchange's file. */
export function wakeListeners(state: string, signal: AbortSignal): (space: string) => Promise<void> {
  const listeners = new Map<string, Listener>();
  const { exchangeFile } = launcherPaths(state);
  const { keys, spaceTrust } = trustPaths(state);
  signal.addEventListener("abort", () => {
    for (const [space, { server, capability }] of listeners) {
      server.close().closeAllConnections();
      unlessFailing(() => removeExchangeFile(exchangeFile(space), { capability }));
    }
  });
  return async (space) => {
    // Only a space with sign-in has a token exchange.
    if (signal.aborted || storedAuthMode(state, space) !== "user") return;
    const { server, capability } = listeners.get(space) ?? startListener({ state, space });
    listeners.set(space, { server, capability });
    if (!server.listening) await once(server, "listening");
    const isRemoved = !existsSync(spaceTrust(space));
    if (signal.aborted || isRemoved || !isClosed("auth", keys("auth", "{space}"), space)) return;
    const { port } = server.address() as AddressInfo;
    writeExchangeFile(exchangeFile(space), { url: `http://${LOOPBACK}:${port}`, capability });
  };
}

function startListener(location: SpaceLocation): Listener {
  const capability = newAccessSecret();
  const server = createServer((request, response) => {
    // Editors probe this machine's ports at `/`, and the auth service refuses any request with an `Origin`.
    if (request.url === "/" || request.headers.origin !== undefined) return void response.writeHead(404).end();
    wakeAndForward(location, capability, request, response).catch((thrown: unknown) => refuse(response, thrown));
  });
  return { server: server.listen({ host: LOOPBACK, port: 0 }).unref(), capability };
}

async function wakeAndForward(
  { state, space }: SpaceLocation,
  ownSecret: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  await wakeSpace({ state, space });
  const text = tryReadFile(launcherPaths(state).exchangeFile(space)) ?? "";
  const exchange = LocalExchangeFile.safeParse(parseJson(text)).data;
  if (exchange === undefined || exchange.capability === ownSecret)
    throw notExecuted(ErrorCode.Unavailable, `the auth service does not serve space ${space}`, "run cotal status");

  const hasSecret = isSameSecret(String(request.headers[ExchangeHeader.AccessSecret]), ownSecret);
  const headers = { ...request.headers, ...(hasSecret && { [ExchangeHeader.AccessSecret]: exchange.capability }) };
  // As an option, the path cannot name another host.
  const options = { method: request.method, path: request.url, headers, agent: false };
  const upstream = httpRequest(exchange.url, options, (reply) => {
    pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), () => undefined);
  });
  // Clients treat a closed connection as an exchange that is down.
  upstream.on("error", () => response.writableEnded || response.destroy());
  response.on("close", () => upstream.destroy());
  request.pipe(upstream);
}

function refuse(response: ServerResponse, thrown: unknown): void {
  const { code, message: error, next, outcome } = toCotalError(thrown);
  response.writeHead(503, { "content-type": "application/json" }).end(JSON.stringify({ code, error, next, outcome }));
}

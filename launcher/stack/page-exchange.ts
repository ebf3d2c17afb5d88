/**
 * The token exchange for web pages on this machine. A space's own exchange changes its port at each start, and is closed
 * while the space sleeps. This listener keeps its port, wakes the space, and passes on `POST /SPACE/exchange`.
 *
 * Invariants
 * 1. It listens only if the user has listed origins, and answers only pages from those.
 * 2. An origin is no credential, because any local process can claim one. Requests go to the route that accepts only an
 *    actor's own secret, and never get the exchange's access secret.
 */
import { once } from "node:events";
import { type IncomingMessage, type Server, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { agentExchange } from "../../shared/identity/client/agent-exchange.ts";
import { ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { corsHeaders } from "../../shared/identity/contract/web-origins.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import { LOOPBACK, knownSpaces, launcherPaths } from "../../shared/local/state-folder.ts";
import { wakeSpace } from "../../shared/local/wake.ts";
import { pageExchangePortFile, readWebPageSettings } from "../../shared/local/web-pages.ts";
import type { Report } from "./events.ts";
import { forwardRequest, refuse } from "./forward-request.ts";

type Options = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

export async function startPageExchange({ state, report, signal }: Options): Promise<void> {
  const { origins, brokerPort, exchangePort } = readWebPageSettings(state);
  if (origins.length === 0 || brokerPort === undefined) return;
  const server = createServer((request, response) => {
    const { origin = "" } = request.headers;
    if (!origins.includes(origin)) return void response.writeHead(403).end();
    const isPreflight = request.method === "OPTIONS";
    for (const [name, value] of Object.entries(corsHeaders(origin, isPreflight))) response.setHeader(name, value);
    if (isPreflight) return void response.writeHead(204).end();
    exchange(state, request, response).catch((thrown: unknown) => refuse(response, thrown));
  });
  signal.addEventListener("abort", () => server.close().closeAllConnections());
  const port = await listen(server, exchangePort ?? 0).catch(() => listen(server, 0));
  if (port === exchangePort) return;
  writePrivate(pageExchangePortFile(state), String(port));
  if (exchangePort === undefined) return;
  report({
    kind: "warning",
    message: `web pages cannot sign in with their links, because another program uses port ${exchangePort}`,
    next: "give each page a new link with cotal actor secret NAME --page URL",
  });
}

async function listen(server: Server, port: number): Promise<number> {
  await once(server.listen({ host: LOOPBACK, port }).unref(), "listening");
  return (server.address() as AddressInfo).port;
}

async function exchange(state: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const space = knownSpaces(state).find((name) => request.url === `/${name}${ExchangePath.Exchange}`);
  if (space === undefined)
    return refuse(response, notExecuted(ErrorCode.NotFound, "there is no such space", "see cotal space list"), 404);
  await wakeSpace({ state, space });
  const { url } = agentExchange(launcherPaths(state).exchangeFile(space))();
  forwardRequest(request, response, `${url}${ExchangePath.Exchange}`, {
    headers: { "content-type": "application/json" },
  });
}

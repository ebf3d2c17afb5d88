/** Corrects the addresses and protocol versions in an agent card, and creates a client from them. */
import { randomUUID } from "node:crypto";
import type { AgentCard, AgentInterface } from "@a2a-js/sdk";
import type { Client } from "@a2a-js/sdk/client";
import { TaskNotFoundError } from "@a2a-js/sdk/errors";
import { httpUrl } from "../../../../../shared/agents/files/a2a-fields.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { type Dialect, dialectOf } from "./frameworks/index.ts";
import { ServerOutage, isAllowed, notAllowed } from "./http.ts";
import { type Calls, createCalls, createClient } from "./wire/calls.ts";

export type Connected = {
  /** For the calls whose results are not used. */
  readonly client: Client;
  readonly calls: Calls;
  readonly dialect: Dialect;
  readonly isStreamed: boolean;
  /** The address of the server's first interface, and the way to send it other requests. */
  readonly url: string;
  readonly send: typeof fetch;
};

const PROBE_TIMEOUT_MS = 10_000;
/** A server often calls itself by such a name, which is wrong from another container or behind a proxy. */
const OWN_HOSTS = new Set(["localhost", "127.0.0.1", "0.0.0.0", "[::1]", "[::]"]);

export async function connectTo(server: A2aServer, card: AgentCard, send: typeof fetch): Promise<Connected> {
  const supportedInterfaces: AgentInterface[] = [];
  for (const offered of card.supportedInterfaces) {
    const url = await addressOf(server, card, offered, send);
    if (!isAllowed(server, url)) continue;
    const located = { ...offered, url: url.href };
    supportedInterfaces.push({ ...located, protocolVersion: await versionOf(card, located, send) });
  }
  if (supportedInterfaces.length === 0) throw notAllowed(httpUrl(card.supportedInterfaces[0]?.url ?? ""));
  const corrected = { ...card, supportedInterfaces };
  const dialect = dialectOf(corrected);
  if (dialect.isStreamOnly && server.streaming === false)
    throw new Error("its framework can be called only with streaming; remove streaming: false from the persona");
  return {
    client: await createClient(corrected, dialect.route(send)),
    calls: await createCalls(corrected, dialect.route(send)),
    dialect,
    isStreamed: card.capabilities?.streaming === true && server.streaming !== false,
    url: supportedInterfaces[0]?.url ?? "",
    send,
  };
}

async function addressOf(
  server: A2aServer,
  card: AgentCard,
  offered: AgentInterface,
  send: typeof fetch,
): Promise<URL | undefined> {
  const own = new URL(server.url);
  const named = httpUrl(offered.url, own);
  if (named === undefined || !OWN_HOSTS.has(named.hostname) || server.origins.includes(named.origin)) return named;
  const atRoot = new URL(own.origin + named.pathname + named.search);
  const prefix = proxyPrefix(own.pathname, named.pathname);
  const isDirect = OWN_HOSTS.has(own.hostname) && own.port === named.port;
  if (prefix === "" || isDirect) return atRoot;
  const behindProxy = new URL(own.origin + prefix + named.pathname + named.search);
  // A server without a proxy can also have its card below one path, and take calls at another.
  const canProbe = offered.protocolBinding === "JSONRPC" && !dialectOf(card).isStreamOnly;
  const mayBeElsewhere = named.pathname !== "/" && canProbe;
  return mayBeElsewhere && (await isMissing(behindProxy, send)) ? atRoot : behindProxy;
}

/** Returns the start of the persona's path that the server does not know of, because a proxy removes it. */
function proxyPrefix(ownPath: string, namedPath: string): string {
  const [beforeWellKnown = ""] = ownPath.split("/.well-known/");
  const directory = beforeWellKnown.replace(/\/[^/]*\.json$/, "");
  const own = directory.split("/").filter(Boolean);
  const named = namedPath.split("/").filter(Boolean);
  const sharedFrom = own.findIndex((_, start) => own.slice(start).every((segment, at) => segment === named[at]));
  return (sharedFrom === -1 ? own : own.slice(0, sharedFrom)).map((segment) => `/${segment}`).join("");
}

async function isMissing(url: URL, send: typeof fetch): Promise<boolean> {
  const response = await send(url, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method: "GetTask", params: { id: randomUUID() } }),
    signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
  });
  const body = await response.text();
  // Some servers also report an unknown task or method with 404.
  return response.status === 404 && !body.includes('"jsonrpc"');
}

/** A missing version means 0.3, but servers that speak only 1.0 also omit it. Reading an unknown task shows which. */
async function versionOf(card: AgentCard, offered: AgentInterface, send: typeof fetch): Promise<string> {
  if (offered.protocolVersion) return offered.protocolVersion;
  try {
    const client = await createClient({ ...card, supportedInterfaces: [{ ...offered, protocolVersion: "1.0" }] }, send);
    await client.getTask({ tenant: "", id: randomUUID() }, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
  } catch (error) {
    if (error instanceof TaskNotFoundError) return "1.0";
    if (error instanceof ServerOutage || (error instanceof Error && error.name === "TimeoutError")) throw error;
  }
  return "0.3";
}

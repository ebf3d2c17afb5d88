/** Corrects the addresses and protocol versions in an agent card, and creates a client from them. */
import { randomUUID } from "node:crypto";
import type { AgentCard, AgentInterface, Task } from "@a2a-js/sdk";
import { type Client, ClientFactory, JsonRpcTransportFactory, RestTransportFactory } from "@a2a-js/sdk/client";
import { TaskNotFoundError } from "@a2a-js/sdk/errors";
import { httpUrl } from "../../../../../shared/agents/files/a2a-fields.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { assertRunCompleted, isAgnoInterface, withAgnoRoutes } from "./agno.ts";
import { ServerOutage, isAllowed, notAllowed } from "./http.ts";
import { keepingDigits } from "./large-integers.ts";

export type Connected = {
  readonly client: Client;
  readonly canStream: boolean;
  readonly isAgno: boolean;
  /** Throws if the task at the end of a stream hides a failure. */
  readonly checkFinalTask: (task: Task, signal: AbortSignal) => Promise<void>;
};

export const legacyCompat = { enabled: true };
const PROBE_TIMEOUT_MS = 10_000;
/** A server often calls itself by such a name, which is wrong from another container or behind a proxy. */
const OWN_HOSTS = new Set(["localhost", "127.0.0.1", "0.0.0.0", "[::1]", "[::]"]);

export async function connectTo(server: A2aServer, card: AgentCard, send: typeof fetch): Promise<Connected> {
  const supportedInterfaces: AgentInterface[] = [];
  for (const offered of card.supportedInterfaces) {
    const url = await addressOf(server, offered, send);
    if (!isAllowed(server, url)) continue;
    const located = { ...offered, url: url.href };
    supportedInterfaces.push({ ...located, protocolVersion: await versionOf(card, located, send) });
  }
  if (supportedInterfaces.length === 0) throw notAllowed(httpUrl(card.supportedInterfaces[0]?.url ?? ""));
  const isAgno = supportedInterfaces.every(isAgnoInterface);
  const client = await createClient({ ...card, supportedInterfaces }, isAgno ? withAgnoRoutes(send) : send);
  const checkFinalTask: Connected["checkFinalTask"] = async (task, signal) => {
    if (isAgno) await assertRunCompleted(send, supportedInterfaces[0]?.url ?? "", task, signal);
  };
  return { client, canStream: card.capabilities?.streaming === true, isAgno, checkFinalTask };
}

function createClient(card: AgentCard, fetchImpl: typeof fetch): Promise<Client> {
  const options = { fetchImpl: keepingDigits(fetchImpl), legacyCompat };
  const transports = [new JsonRpcTransportFactory(options), new RestTransportFactory(options)];
  return new ClientFactory({ transports }).createFromAgentCard(card);
}

async function addressOf(server: A2aServer, offered: AgentInterface, send: typeof fetch): Promise<URL | undefined> {
  const own = new URL(server.url);
  const named = httpUrl(offered.url, own);
  if (named === undefined || !OWN_HOSTS.has(named.hostname) || server.origins.includes(named.origin)) return named;
  const atRoot = new URL(own.origin + named.pathname + named.search);
  const prefix = proxyPrefix(own.pathname, named.pathname);
  const isDirect = OWN_HOSTS.has(own.hostname) && own.port === named.port;
  if (prefix === "" || isDirect) return atRoot;
  const behindProxy = new URL(own.origin + prefix + named.pathname + named.search);
  // A server without a proxy can also have its card below one path, and take calls at another.
  const mayBeElsewhere = named.pathname !== "/" && offered.protocolBinding === "JSONRPC" && !isAgnoInterface(offered);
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

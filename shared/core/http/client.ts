/**
 * The HTTP client for requests to other services. It follows no redirect, and does not retry.
 *
 * Invariant: a request to a loopback address never goes through a proxy, and neither does one with `isDirect`.
 */
import { once } from "node:events";
import http, { type IncomingMessage } from "node:http";
import https, { type RequestOptions } from "node:https";
import { isLoopback, proxyFor } from "./proxy.ts";

export type HttpRequest = {
  readonly method?: string;
  /** Names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
  /** Replaces the certificates that Node trusts. */
  readonly ca?: string | undefined;
  /** Also ends the reading of the response. */
  readonly signal: AbortSignal | undefined;
  /** Ignores `HTTPS_PROXY`, and any proxy of the global agents. */
  readonly isDirect?: boolean;
};

/** The settings of Node's global agents. */
const AGENT_OPTIONS = { keepAlive: true, scheduling: "lifo", timeout: 5000 } as const;

/** By protocol. The global agents will not do, because a program or `NODE_USE_ENV_PROXY` can give them a proxy. */
const directAgents = new Map<string, http.Agent>();

/** Resolves once the response's headers have arrived. The caller must read or destroy the response. */
export async function sendRequest(url: URL, request: HttpRequest): Promise<IncomingMessage> {
  if (request.isDirect === true || isLoopback(url.hostname)) return send(url, request, directOptions(url));
  const proxy = proxyFor(url);
  if (proxy === undefined) return send(url, request);
  const { tunnelAgent } = await import("./tunnel.ts");
  const ca = programAuthorities();
  return send(url, request, { agent: tunnelAgent(proxy, ca), ca });
}

/** The certificate authorities that a program has given the global agent, which apply to the other agents too. */
const programAuthorities = (): RequestOptions["ca"] => https.globalAgent.options?.ca;

function directOptions({ protocol }: URL): RequestOptions {
  const isSecure = protocol === "https:";
  const agent = directAgents.get(protocol) ?? new (isSecure ? https : http).Agent(AGENT_OPTIONS);
  directAgents.set(protocol, agent);
  return isSecure ? { agent, ca: programAuthorities() } : { agent };
}

async function send(url: URL, request: HttpRequest, route: RequestOptions = {}): Promise<IncomingMessage> {
  const { method = "GET", body, ca, signal } = request;
  // Node adds no length to the body of a DELETE.
  const length = body === undefined ? {} : { "content-length": Buffer.byteLength(body) };
  const headers = { accept: "*/*", "user-agent": "cotal", ...request.headers, ...length };
  const options = { ...route, ...(ca !== undefined && { ca }), method, headers, signal };
  const outgoing = (url.protocol === "https:" ? https : http).request(url, options);
  // An error after the headers also fails the response, where the caller sees it.
  outgoing.on("error", () => undefined).end(body);
  // While its tunnel is being opened, a request does not report an abort by itself.
  const [response] = (await once(outgoing, "response", { signal })) as [IncomingMessage];
  return response;
}

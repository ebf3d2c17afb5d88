/**
 * Sends HTTPS requests through a proxy, and reports the proxy's failures with codes that start with `PROXY_`.
 *
 * Invariant: no error quotes the proxy's address, which may contain a password.
 */
import type { ClientRequest } from "node:http";
import type { RequestOptions } from "node:https";
import type { Socket } from "node:net";
import { unescape } from "node:querystring";
import { HttpsProxyAgent } from "https-proxy-agent";
import { systemCode, toCotalError } from "../contract/errors.ts";

/** Limits the wait for the proxy's answer, and how long an unused tunnel stays open. */
const TIMEOUT_MS = 10_000;
const PROXY_AUTHENTICATION_REQUIRED = 407;

class TunnelError extends Error {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

type ConnectOptions = Parameters<HttpsProxyAgent<string>["connect"]>[1];

/** The library alone would present a proxy's refusal as the response of the server. */
class TunnelAgent extends HttpsProxyAgent<string> {
  override async connect(request: ClientRequest, options: ConnectOptions): Promise<Socket> {
    let status: number | undefined;
    request.once("proxyConnect", ({ statusCode }: { statusCode: number }) => (status = statusCode));
    const socket = await super.connect(request, options).catch((thrown: unknown) => {
      const reason = systemCode(thrown) ?? toCotalError(thrown).message;
      throw new TunnelError("PROXY_UNREACHABLE", `cannot connect through the proxy (${reason})`);
    });
    if (status === 200) return socket;

    socket.destroy();
    const code = status === PROXY_AUTHENTICATION_REQUIRED ? "PROXY_NEEDS_LOGIN" : "PROXY_REFUSED";
    throw new TunnelError(code, `the proxy refused the connection with status ${status}`);
  }
}

/** By the proxy's address. */
const agents = new Map<string, TunnelAgent>();

/** `ca` is for the certificate of the proxy. A request names those for its target. */
export function tunnelAgent(address: string, ca: RequestOptions["ca"]): TunnelAgent {
  const agent = agents.get(address) ?? createAgent(parseProxy(address), ca);
  agents.set(address, agent);
  return agent;
}

/** The login is passed as a header, because the library writes the address to its debug log. */
function createAgent({ origin, username, password }: URL, ca: RequestOptions["ca"]): TunnelAgent {
  const login = Buffer.from(`${unescape(username)}:${unescape(password)}`).toString("base64");
  const headers = username === "" ? {} : { "Proxy-Authorization": `Basic ${login}` };
  return new TunnelAgent(origin, { headers, ca, keepAlive: true, timeout: TIMEOUT_MS });
}

function parseProxy(address: string): URL {
  const text = address.includes("://") ? address : `http://${address}`;
  if (/^https?:/i.test(text) && URL.canParse(text)) return new URL(text);
  throw new TunnelError("PROXY_INVALID", "HTTPS_PROXY must be an address such as http://proxy.example.com:3128");
}

/** The HTTP client and its three users, with a real proxy and real TLS servers. */
import { once } from "node:events";
import http, { type IncomingMessage, type RequestListener, type Server } from "node:http";
import https from "node:https";
import { type AddressInfo, Socket, connect } from "node:net";
import { pipeline } from "node:stream";
import { text } from "node:stream/consumers";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { fetchBounded } from "../../../shared/core/fetch.ts";
import { proxyFor } from "../../../shared/core/http/proxy.ts";
import { post } from "../../../shared/identity/client/exchange.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { newAuthority } from "../../support/http/certificates.ts";

/** This address reaches this machine, but the client does not treat it as loopback. */
const REMOTE = "0.0.0.0";
const { ca, issue } = newAuthority();

async function listen(server: Server): Promise<number> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => undefined)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

const echo: RequestListener = (request, response) => {
  const { method, headers } = request;
  void text(request).then((body) => response.end(JSON.stringify({ method, headers, body })));
};

async function startServer(host = REMOTE, listener = echo): Promise<string> {
  const server = https.createServer(issue(host === REMOTE ? host : undefined), listener);
  return `https://${host}:${await listen(server)}`;
}

/** Sets `HTTPS_PROXY`, and returns the requests that the proxy gets. With the status 0, it never answers. */
async function startProxy({ status = 200, login = "", server = http.createServer() as Server, scheme = "http" } = {}) {
  const requests: IncomingMessage[] = [];
  server.on("connect", (request, client) => {
    requests.push(request);
    if (status !== 0) client.write(`HTTP/1.1 ${status} Answer\r\n\r\n`);
    const port = Number(request.url?.split(":").at(-1));
    if (status === 200) pipeline(client, connect(port, "127.0.0.1"), client, () => undefined);
  });
  vi.stubEnv("HTTPS_PROXY", `${scheme}://${login}127.0.0.1:${await listen(server)}`);
  return requests;
}

const get = (url: string, init = {}) => fetchBounded(new URL(url), { ca, ...init }, 10_000);
const exchange = (url: string, capability?: string) => post({ url, capability }, "/exchange", {}, []);

beforeEach(() => {
  for (const name of ["https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY"]) vi.stubEnv(name, "");
  https.globalAgent.options.ca = ca;
});
afterEach(() => {
  vi.unstubAllEnvs();
  delete https.globalAgent.options.ca;
});

describe.for([
  ["an outside service", get],
  ["the token exchange", exchange],
] as const)("a request to %s", ([, send]) => {
  test("goes through the proxy, on one connection, unless NO_PROXY has its host", async () => {
    const [url, tunnels] = [await startServer(), await startProxy()];
    vi.stubEnv("NO_PROXY", `example.com, ${REMOTE}`);
    await send(url);
    expect(tunnels).toEqual([]);
    vi.stubEnv("NO_PROXY", "example.com");
    await send(url);
    await send(url);
    expect(tunnels.map((tunnel) => `https://${tunnel.url}`)).toEqual([url]);
  });

  test.for(["localhost", "127.0.0.1"])("does not go through the proxy to %s", async (host) => {
    const [url, tunnels] = [await startServer(host), await startProxy()];
    await send(url);
    expect(tunnels).toEqual([]);
  });
});

test("neither the access secret nor a loopback request uses a proxy, even that of a global agent", async () => {
  const [url, tunnels] = [await startServer(), await startProxy()];
  const plain = `http://127.0.0.1:${await listen(http.createServer(echo))}`;
  const agents = [http, https].map(({ globalAgent }) => vi.spyOn(globalAgent, "createConnection"));
  onTestFinished(() => void vi.restoreAllMocks());
  expect((await exchange(url, "secret")).body).toMatchObject({ headers: { "x-cotal-capability": "secret" } });
  await exchange(plain);
  expect([tunnels, ...agents.map(({ mock }) => mock.calls)]).toEqual([[], [], []]);
  vi.stubEnv("HTTPS_PROXY", "");
  await exchange(url);
  expect(agents[1]).toHaveBeenCalledOnce();
});

test("the proxy gets its password, and the server does not", async () => {
  const [url, tunnels] = [await startServer(), await startProxy({ login: "ann:p%40ss%@" })];
  const { headers } = await (await get(url)).json();
  expect(tunnels[0].headers["proxy-authorization"]).toBe(`Basic ${btoa("ann:p@ss%")}`);
  expect(Object.keys(headers).filter((name) => name.includes("authorization"))).toEqual([]);
});

test("the certificates of the server and of an HTTPS proxy are checked", async () => {
  const url = await startServer();
  await startProxy();
  await expect(get(url, { ca: newAuthority("Another").ca })).rejects.toMatchObject({
    cause: { code: expect.stringMatching(/CERT|SIGN/) },
  });
  const misnamed = `https://${REMOTE}:${await listen(https.createServer(issue(), echo))}`;
  await expect(get(misnamed)).rejects.toMatchObject({ cause: { code: "ERR_TLS_CERT_ALTNAME_INVALID" } });

  await startProxy({ server: https.createServer(newAuthority("Another").issue()), scheme: "https" });
  await expect(get(url)).rejects.toMatchObject({ cause: { code: "PROXY_UNREACHABLE" } });
  const tunnels = await startProxy({ server: https.createServer(issue()), scheme: "https" });
  expect([(await get(url)).status, tunnels.length]).toEqual([200, 1]);
});

test.for([
  ["refuses", () => startProxy({ status: 403 }), "PROXY_REFUSED"],
  ["wants another password", () => startProxy({ status: 407, login: "ann:hunter2@" }), "PROXY_NEEDS_LOGIN"],
  ["redirects", () => startProxy({ status: 302, login: "ann:hunter2@" }), "PROXY_UNREACHABLE"],
  [
    "is not running",
    async () => vi.stubEnv("HTTPS_PROXY", `ann:hunter2@127.0.0.1:${await freePort()}`),
    "PROXY_UNREACHABLE",
  ],
  ["is of another kind", () => vi.stubEnv("HTTPS_PROXY", "socks5://ann:hunter2@127.0.0.1:1"), "PROXY_INVALID"],
] as const)("if the proxy %s, a request fails until NO_PROXY has its host", async ([, setUp, code]) => {
  const url = await startServer();
  await setUp();
  const { cause } = await get(url).catch((error) => error);
  expect([cause.code, cause.message.includes("hunter2")]).toEqual([code, false]);
  const next = expect.stringContaining("NO_PROXY");
  await expect(exchange(url)).rejects.toMatchObject({ message: expect.stringContaining(code), next });

  vi.stubEnv("NO_PROXY", REMOTE);
  expect([(await get(url)).status, (await exchange(url)).status]).toEqual([200, 200]);
});

test("a request that fails after the proxy has passed it on is not sent again", async () => {
  const received = vi.fn<RequestListener>((request) => request.socket.destroy());
  const [url] = [await startServer(REMOTE, received), await startProxy()];
  await expect(exchange(url)).rejects.toThrow("ECONNRESET");
  expect(received).toHaveBeenCalledOnce();
});

test("an abort ends the wait for a proxy that does not answer", async () => {
  const [url, tunnels, abort] = [await startServer(), await startProxy({ status: 0 }), new AbortController()];
  const result = get(url, { signal: abort.signal });
  await expect.poll(() => tunnels).toHaveLength(1);
  abort.abort(new Error("enough"));
  await expect(result).rejects.toThrow("enough");
});

/** Makes each socket time out after 1/50 of its limit. Fake timers do not reach sockets. */
function shortenSocketTimeouts(): void {
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its socket.
  const original = Socket.prototype.setTimeout;
  const spy = vi.spyOn(Socket.prototype, "setTimeout").mockImplementation(function (this: Socket, ms, callback) {
    return original.call(this, ms / 50, callback);
  });
  onTestFinished(() => spy.mockRestore());
}

test("a request fails if the proxy does not answer in time", async () => {
  const [url] = [await startServer(), await startProxy({ status: 0 })];
  shortenSocketTimeouts();
  const cause = { code: "PROXY_UNREACHABLE", message: expect.stringContaining("timed out") };
  await expect(get(url)).rejects.toMatchObject({ cause });
});

test("an abort ends the wait for a proxy that answers, but then passes nothing on", async () => {
  const [server, abort] = [http.createServer(), new AbortController()];
  const [url] = [await startServer(), await startProxy({ status: 0, server })];
  const result = get(url, { signal: abort.signal });
  const [, client] = await once(server, "connect");
  client.write("HTTP/1.1 200 OK\r\n\r\n");
  // The first bytes of the TLS handshake.
  await once(client, "data");
  const closed = once(client.resume(), "end");
  abort.abort(new Error("enough"));
  await expect(result).rejects.toThrow("enough");
  await closed;
});

test("the time limit for opening a tunnel does not apply to the response", async () => {
  const url = await startServer(REMOTE, (_, response) => void setTimeout(() => response.end("late"), 500));
  const tunnels = await startProxy();
  shortenSocketTimeouts();
  expect([await (await get(url)).text(), tunnels.length]).toEqual(["late", 1]);
});

test.for([
  ["*", "https://a.example.com", false],
  ["example.com", "https://a.example.com", false],
  [".Example.com", "https://example.com", false],
  ["x.test *.example.com:443", "https://a.example.com", false],
  ["fd00::1", "https://[fd00::1]", false],
  ["[fd00::1]:8443", "https://[fd00::1]:8443", false],
  ["", "http://example.com", false],
  ["example.com:8443", "https://example.com", true],
  ["ample.com,", "https://example.com", true],
  ["", "https://example.com", true],
] as const)("with NO_PROXY=%j, the use of the proxy for %s is %s", ([NO_PROXY, url, isProxied]) => {
  const env = { https_proxy: "", HTTPS_PROXY: "proxy:3128", NO_PROXY };
  expect(proxyFor(new URL(url), env) !== undefined).toBe(isProxied);
});

describe("fetchBounded", () => {
  test("sends a form, and the body of a DELETE", async () => {
    const init = { method: "DELETE", body: new URLSearchParams({ name: "é" }) };
    expect(await (await get(await startServer(), init)).json()).toMatchObject({
      headers: { "content-type": expect.stringContaining("x-www-form-urlencoded"), "user-agent": "cotal" },
      body: "name=%C3%A9",
    });
  });

  test("follows a limited number of redirects without the headers, and only if it may", async () => {
    const target = await startServer();
    const url = await startServer(REMOTE, ({ url: path }, response) =>
      response.writeHead(302, { location: path === "/loop" ? path : target }).end(),
    );
    const { headers } = await (await get(url, { headers: { authorization: "secret" } })).json();
    expect([`https://${headers.host}`, headers.authorization]).toEqual([target, undefined]);
    expect((await get(url, { redirect: "manual" })).headers.get("location")).toBe(target);
    await expect(get(url, { redirect: "error" })).rejects.toMatchObject({ cause: { message: "unexpected redirect" } });
    await expect(get(`${url}/loop`)).rejects.toMatchObject({ cause: { message: "too many redirects" } });
  });

  test("rejects a body that is too large or incomplete", async () => {
    const large = await startServer(REMOTE, (_, response) => response.end("x".repeat(10_001)));
    await expect(get(large)).rejects.toMatchObject({ code: "resource-exhausted" });
    const cut = await startServer(REMOTE, (request, response) => response.write("x", () => request.socket.destroy()));
    await expect(get(cut)).rejects.toThrow("fetch failed");
  });
});

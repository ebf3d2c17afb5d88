/**
 * The only way out of a sandbox that has a list of hosts: an HTTP proxy on a Unix socket, which connects to those hosts.
 * For someone else's code, it connects to any public address. It does not look inside a tunnel.
 */
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { BlockList, type Socket, connect, isIP } from "node:net";
import { type Duplex, pipeline } from "node:stream";
import { allowsHost, loopbackPort } from "../../../shared/agents/sandbox/settings.ts";
import { LOCAL, nonPublicNetworks } from "./networks.ts";

const MAX_CONNECTIONS = 512;

const familyOf = (address: string): "ipv4" | "ipv6" => (isIP(address) === 6 ? "ipv6" : "ipv4");

function isInAny(networks: readonly string[], address: string): boolean {
  const list = new BlockList();
  for (const [start = "", prefix] of networks.map((network) => network.split("/")))
    list.addSubnet(start, Number(prefix), familyOf(start));
  return list.check(address, familyOf(address));
}

const isPublic = (address: string): boolean => !isInAny(nonPublicNetworks(), address);

class Blocked extends Error {}

const ignore = (): void => undefined;

/** `onBlocked` is called with the `host:port` of each refused connection. Returns a function that closes the proxy. */
export async function openProxy(
  path: string,
  hosts: readonly string[] | "public",
  onBlocked: (host: string) => void,
): Promise<() => void> {
  const sockets = new Set<Duplex>();
  const track = (socket: Duplex): void => {
    sockets.add(socket.on("error", () => socket.destroy()).on("close", () => sockets.delete(socket)));
  };
  const open = async (url: string): Promise<Socket> => {
    const { hostname, port } = new URL(url);
    const target = `${hostname}:${port || 80}`;
    const refuse = (): never => {
      onBlocked(target);
      throw new Blocked(`The sandbox does not allow connections to ${target}.`);
    };
    const name = hostname.replaceAll(/[[\]]/g, "");
    const isLoopback = loopbackPort(target) !== undefined;
    const forms = isLoopback ? [`localhost:${port || 80}`, `127.0.0.1:${port || 80}`] : [target];
    if (hosts !== "public" && !forms.some((form) => allowsHost(hosts, form))) refuse();
    const addresses = await lookup(name, { all: true });
    const isLocal = addresses.some(({ address }) => isInAny(LOCAL, address));
    if (hosts === "public" && !addresses.every(({ address }) => isPublic(address))) refuse();
    if (isLocal && !isLoopback && isIP(name) === 0) refuse();
    // Connects to the addresses that were checked.
    const socket = connect({
      host: name,
      port: Number(port || 80),
      allowHalfOpen: true,
      autoSelectFamily: true,
      lookup: (_name, _options, done) => done(null, addresses),
    });
    track(socket);
    await once(socket, "connect");
    return socket;
  };
  const statusOf = (error: unknown): number => (error instanceof Blocked ? 403 : 502);

  const server = createServer({ requestTimeout: 0 }, (incoming, response) => {
    const fail = (error: unknown): void => {
      if (response.headersSent) response.destroy();
      else response.writeHead(statusOf(error)).end(`${error instanceof Error ? error.message : "Failed."}\n`);
    };
    const forward = async (): Promise<void> => {
      const { method, headers, url = "" } = incoming;
      const socket = await open(url);
      response.on("close", () => socket.destroy());
      const options = { method, headers: { ...headers, host: new URL(url).host }, createConnection: () => socket };
      const outgoing = request(url, options, (answer) => {
        pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), ignore);
      });
      incoming.pipe(outgoing.on("error", fail));
    };
    forward().catch(fail);
  });
  server.on("connection", track).on("connect", ({ url }, client: Duplex, head: Buffer) => {
    void open(`http://${url}`).then(
      (socket) => {
        client.write("HTTP/1.1 200 Connection established\r\n\r\n");
        socket.write(head);
        return void pipeline(client, socket, client, ignore);
      },
      (error: unknown) => client.end(`HTTP/1.1 ${statusOf(error)} Refused by the sandbox\r\n\r\n`),
    );
  });
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(path), "listening");
  return () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
}

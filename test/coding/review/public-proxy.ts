/** Run in a new network namespace. Prints which addresses of a server in that namespace the sandbox's proxy connects to. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, get } from "node:http";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { openProxy } from "../../../services/manager/sandbox/proxy.ts";

const ip = (line: string) => execFileSync("ip", line.split(" "), { env: { PATH: "/usr/bin:/bin:/usr/sbin:/sbin" } });
ip("link set lo up");
if (Object.keys(networkInterfaces()).join() !== "lo") throw new Error("the network must have only loopback");
const ROUTED = ["203.0.113.7", "10.1.2.3", "172.16.0.9", "192.168.1.1", "100.64.0.1", "169.254.0.7"];
for (const address of ROUTED) ip(`route add local ${address} dev lo`);
// The machine's own public address.
ip("address add 198.51.100.5/24 dev lo");
const hosts = [...ROUTED, "198.51.100.5", "localhost", "[::ffff:a01:203]"];

const server = createServer((_, response) => response.end()).listen(8000, "0.0.0.0");
await once(server, "listening");
const directory = mkdtempSync("/tmp/cotal-proxy-");

async function reached(name: string, allowed: string[] | "public"): Promise<string[]> {
  const socketPath = join(directory, name);
  const close = await openProxy(socketPath, allowed, () => undefined);
  const found: string[] = [];
  for (const host of hosts) {
    const [response] = await once(get({ socketPath, path: `http://${host}:8000/`, agent: false }), "response");
    if (response.resume().statusCode === 200) found.push(host);
  }
  close();
  return found;
}

const listed = await reached(
  "listed",
  hosts.map((host) => `${host}:8000`),
);
console.log(JSON.stringify({ listed: listed.length, public: await reached("public", "public") }));
server.close();
rmSync(directory, { recursive: true });

/** Stops a task at a chosen point: in a shell script, or in a request to its forge. */
import { once } from "node:events";
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

export type Gates = ReturnType<typeof createGates>;

/** A closed gate holds the first that arrives, until it is opened. All others pass. */
export function createGates(directory: string) {
  mkdirSync(directory);
  const closed = (name: string): string => join(directory, `${name}.closed`);
  const holding = (name: string): string => join(directory, `${name}.holding`);
  return {
    close: (name: string): void => writeFileSync(closed(name), ""),
    open: (name: string): void => rmSync(holding(name), { force: true }),
    isHolding: (name: string): boolean => existsSync(holding(name)),
    /** The shell's form of `pass`. */
    script: (name: string): string =>
      `if mv ${closed(name)} ${holding(name)} 2>/dev/null; then while [ -e ${holding(name)} ]; do sleep 0.2; done; fi`,
    pass: async (name: string): Promise<void> => {
      if (!existsSync(closed(name))) return;
      renameSync(closed(name), holding(name));
      while (existsSync(holding(name))) await sleep(100);
    },
  };
}

const ROUTES = {
  "find-pull": /^GET .*\/api\/v1\/.*\/pulls/,
  "find-comment": /^GET .*\/issues\/\d+\/comments/,
  "connect-to-push": /^GET .*service=git-receive-pack/,
  push: /^POST .*\/git-receive-pack/,
  "open-pull": /^POST .*\/pulls$/,
};

/**
 * Forwards to a forge on loopback, through the gates `before-NAME` and `after-NAME` for each of `ROUTES`. `writes` lists the
 * requests that could change something.
 */
export async function startForgeProxy(forge: string, gates: Gates) {
  const writes: string[] = [];
  const server = createServer((incoming, outgoing) => {
    const { method, url = "", headers } = incoming;
    const line = `${method} ${url}`;
    const [name] = Object.entries(ROUTES).find(([, pattern]) => pattern.test(line)) ?? [];
    const forward = async (): Promise<void> => {
      const body = await buffer(incoming);
      await gates.pass(`before-${name}`);
      if (method !== "GET" && !url.endsWith("git-upload-pack")) writes.push(line);
      const sent = request(`${forge}${url}`, { method, headers, agent: false }).end(body);
      const [reply] = (await once(sent, "response")) as [IncomingMessage];
      const answer = await buffer(reply);
      await gates.pass(`after-${name}`);
      outgoing.writeHead(reply.statusCode ?? 502, { ...reply.headers, connection: "close" }).end(answer);
    };
    forward().catch(() => outgoing.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const stop = async (): Promise<void> => server.close().closeAllConnections();
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, writes, stop };
}

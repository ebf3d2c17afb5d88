/**
 * Starts a program inside a sandbox. If the sandbox has a network of its own, this relays its connections to the proxy
 * outside. The arguments are the settings as JSON, and then the program's command line.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { request } from "node:http";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { constants } from "node:os";
import { pipeline } from "node:stream";

/** `ports` are those of the manager's machine that appear on the sandbox's own loopback address. */
type Settings = { readonly proxy?: string; readonly ports?: readonly number[] };

const [settings = "", file = "", ...args] = process.argv.slice(2);
const { proxy, ports = [] } = JSON.parse(settings) as Settings;

const join = (client: Socket, server: Socket): void => void pipeline(client, server, client, () => undefined);

async function listen(port: number, accept: (client: Socket) => void): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (client) => accept(client.on("error", () => client.destroy())));
  await once(server.listen(port, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

async function relayTo(socketPath: string): Promise<Record<string, string>> {
  for (const port of new Set(ports)) {
    await listen(port, (client) => {
      request({ socketPath, method: "CONNECT", path: `localhost:${port}` })
        .on("connect", ({ statusCode }, server, head) => {
          if (statusCode !== 200) return void client.destroy();
          client.write(head);
          join(client, server);
        })
        .on("error", () => client.destroy())
        .end();
    });
  }
  const port = await listen(0, (client) => join(client, connect({ path: socketPath, allowHalfOpen: true })));
  const url = `http://127.0.0.1:${port}`;
  const variables = Object.entries({
    http_proxy: url,
    https_proxy: url,
    all_proxy: url,
    no_proxy: "localhost,127.0.0.1,::1",
  });
  const upper = variables.map(([name, value]) => [name.toUpperCase(), value] as const);
  return Object.fromEntries([...variables, ...upper, ["NODE_USE_ENV_PROXY", "1"]]);
}

async function main(): Promise<void> {
  const env = { ...process.env, ...(proxy === undefined ? {} : await relayTo(proxy)) };
  // The program is in the same process group, and so gets these signals itself.
  for (const signal of ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"]) process.on(signal, () => undefined);
  const child = spawn(file, args, { env, stdio: "inherit" });
  const [code, signal] = (await once(child, "exit")) as [number | null, NodeJS.Signals];
  process.exit(code ?? 128 + constants.signals[signal]);
}

main().catch((error: unknown) => {
  console.error(`cannot run ${file} in the sandbox: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(127);
});

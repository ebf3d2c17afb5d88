/** Three real brokers under one operator. Tests start them with `startSpace({ cluster: true })`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROUTE_PINGS, SYNC_INTERVAL } from "../../../services/trust/server-config.ts";
import type { Fixture } from "../spaces/fixture.ts";
import { type TestBroker, freePort, startBroker } from "./nats-server.ts";
import { runTrust } from "../programs/programs.ts";

type Cluster = Fixture & { readonly brokers: readonly TestBroker[] };

/** The JetStream group forms a little later. `settings` are added to each server's `jetstream` block. */
export async function startCluster(
  fixture: Fixture,
  settings = "",
): Promise<readonly [TestBroker, TestBroker, TestBroker]> {
  const routes = [await freePort(), await freePort(), await freePort()] as const;
  await initialise(fixture.state);
  const start = (at: 0 | 1 | 2) =>
    startMember(fixture, { name: `n${at}`, route: routes[at], routes, jetstream: true, settings });
  return Promise.all([start(0), start(1), start(2)]);
}

/** Adds a server without JetStream. */
export async function addDisklessBroker(cluster: Fixture): Promise<TestBroker> {
  const routes = /routes: (\[.*\])/.exec(readFileSync(join(cluster.state, "n0.conf"), "utf8"))?.[1] ?? "[]";
  const ports = (JSON.parse(routes) as string[]).map((url) => Number(new URL(url).port));
  const route = await freePort();
  return startMember(cluster, { name: `d${route}`, route, routes: ports, jetstream: false });
}

/** Stops each server cleanly in turn, and starts it with the current keys. */
export async function rollingRestart({ state, brokers }: Cluster, afterEach: () => Promise<void>): Promise<void> {
  await initialise(state);
  const operator = /^operator: [^]*^resolver_preload .*$/m;
  const [current = ""] = operator.exec(baseConfig(state)) ?? [];
  for (const [at, broker] of brokers.entries()) {
    const file = join(state, `n${at}.conf`);
    writeFileSync(file, readFileSync(file, "utf8").replace(operator, current));
    process.kill(broker.pid(), "SIGTERM");
    await broker.ended();
    await broker.restart();
    await afterEach();
  }
}

const initialise = (state: string) => runTrust(state, "init", ["--host", "127.0.0.1", "--port", "4222"]);
const baseConfig = (state: string): string => readFileSync(join(state, "broker", "nats-server.conf"), "utf8");

async function startMember({ state, defer }: Fixture, place: Omit<Place, "port" | "folder">): Promise<TestBroker> {
  const broker = await startBroker({
    configFile: (port) => {
      const file = join(state, `${place.name}.conf`);
      writeFileSync(file, configOf(baseConfig(state), { ...place, port, folder: join(state, place.name) }));
      return Promise.resolve(file);
    },
  });
  defer(broker.stop);
  return broker;
}

type Place = {
  readonly port: number;
  readonly route: number;
  readonly routes: readonly number[];
  readonly name: string;
  readonly folder: string;
  readonly jetstream: boolean;
  readonly settings?: string;
};

function configOf(base: string, { port, route, routes, name, folder, jetstream, settings = "" }: Place): string {
  const own = (what: string): string => JSON.stringify(join(folder, what));
  const text = base
    .replace(/^listen: .*$/m, `listen: "127.0.0.1:${port}"`)
    .replace(/^pid_file: .*$/m, "")
    .replace(
      /^jetstream .*$/m,
      jetstream ? `jetstream { store_dir: ${own("store")}, ${SYNC_INTERVAL}, ${settings} }` : "",
    )
    .replace(/^ {2}dir: .*$/m, `  dir: ${own("accounts")}`);
  const peers = routes.map((one) => JSON.stringify(`nats://127.0.0.1:${one}`)).join(", ");
  return `${text}\nserver_name: ${name}\ncluster { name: c, ${ROUTE_PINGS}, listen: "127.0.0.1:${route}", routes: [${peers}] }\n`;
}

/** A cluster of real brokers under one operator, with Cotal's accounts for one space. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestBroker, freePort, startBroker } from "./nats-server.ts";
import { SYNC_INTERVAL } from "../../services/trust/server-config.ts";
import { recordState } from "./printed.ts";
import { runTrust } from "./programs.ts";

export type TestCluster = {
  readonly state: string;
  readonly brokers: readonly TestBroker[];
  /** Adds a server without JetStream. */
  readonly diskless: () => Promise<TestBroker>;
  /** Runs the trust program and returns its output. Throws, with the output, if it fails. */
  readonly trust: (command: string, ...args: readonly string[]) => Promise<string>;
  /** Stops each server cleanly in turn, and starts it with the current keys. */
  readonly rollingRestart: (afterEach: () => Promise<void>) => Promise<void>;
  readonly stop: () => Promise<void>;
};

/** Starts it and makes the space `main`. Its JetStream group forms a little later. */
export async function startCluster(size: number, auth: "static" | "user" = "static"): Promise<TestCluster> {
  const state = mkdtempSync(join(tmpdir(), "cotal-cluster-"));
  const trust: TestCluster["trust"] = (command, ...args) => runTrust(state, command, args);
  const routes = await Promise.all(Array.from({ length: size }, () => freePort()));
  await trust("init", "--host", "127.0.0.1", "--port", "4222");
  const base = readFileSync(join(state, "broker", "nats-server.conf"), "utf8");
  const start = (name: string, route: number, jetstream: boolean): Promise<TestBroker> =>
    startBroker({
      configFile: (port) => {
        const file = join(state, `${name}.conf`);
        writeFileSync(file, configOf(base, { port, route, routes, name, folder: join(state, name), jetstream }));
        return Promise.resolve(file);
      },
    });
  const brokers = await Promise.all(routes.map((route, at) => start(`n${at}`, route, true)));
  const more: TestBroker[] = [];
  await trust("space", "--space", "main", "--server", brokers[0]?.url ?? "", "--auth", auth);
  return {
    state,
    brokers,
    diskless: async () => {
      const one = await start(`d${more.length}`, await freePort(), false);
      more.push(one);
      return one;
    },
    trust,
    rollingRestart: async (afterEach) => {
      await trust("init", "--host", "127.0.0.1", "--port", "4222");
      const operator = /^operator: [^]*^resolver_preload .*$/m;
      const [current = ""] = operator.exec(readFileSync(join(state, "broker", "nats-server.conf"), "utf8")) ?? [];
      for (const [at, broker] of brokers.entries()) {
        const file = join(state, `n${at}.conf`);
        writeFileSync(file, readFileSync(file, "utf8").replace(operator, current));
        process.kill(broker.pid(), "SIGTERM");
        await broker.ended();
        await broker.restart();
        await afterEach();
      }
    },
    stop: async () => {
      await Promise.all([...brokers, ...more].map((broker) => broker.stop()));
      recordState(state);
      rmSync(state, { recursive: true, force: true, maxRetries: 3 });
    },
  };
}

type Place = {
  readonly port: number;
  readonly route: number;
  readonly routes: readonly number[];
  readonly name: string;
  readonly folder: string;
  readonly jetstream: boolean;
};

function configOf(base: string, { port, route, routes, name, folder, jetstream }: Place): string {
  const own = (what: string): string => JSON.stringify(join(folder, what));
  const text = base
    .replace(/^listen: .*$/m, `listen: "127.0.0.1:${port}"`)
    .replace(/^pid_file: .*$/m, "")
    .replace(/^jetstream .*$/m, jetstream ? `jetstream { store_dir: ${own("store")}, ${SYNC_INTERVAL} }` : "")
    .replace(/^ {2}dir: .*$/m, `  dir: ${own("accounts")}`);
  const peers = routes.map((one) => JSON.stringify(`nats://127.0.0.1:${one}`)).join(", ");
  return `${text}\nserver_name: ${name}\ncluster { name: c, listen: "127.0.0.1:${route}", routes: [${peers}] }\n`;
}

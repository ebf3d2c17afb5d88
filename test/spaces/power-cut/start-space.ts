/** Starts the space when the machine boots. Nothing here repairs anything. */
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { findBroker } from "../../../launcher/broker/binary.ts";
import { managerEnv } from "../../../launcher/stack/managed-agents.ts";
import { daemonEnv } from "../../../launcher/stack/settings.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { programFile, runTrust } from "../../support/programs/programs.ts";

/** `state` is on the disk that loses power, and `scratch` is not. */
export type Place = { readonly state: string; readonly scratch: string; readonly brokers: 1 | 3 };

const DAEMONS = ["provisioner", "auth", "delivery", "manager", "workflow"] as const;
const BROKERS = [0, 1, 2];

export const serversOf = ({ brokers }: Place): string[] =>
  BROKERS.slice(0, brokers).map((index) => `nats://127.0.0.1:${4222 + index}`);

export const cotal = ({ state }: Place, ...args: string[]) =>
  execa(process.execPath, [programFile("cli/main"), ...args, "--state", state]);

export async function startSpace(place: Place): Promise<void> {
  const personas = join(place.scratch, "personas");
  if (place.brokers === 3) return startCluster(place, personas);
  await cotal(place, "up", "--detach", "--personas", personas, "--without=serving,a2a");
}

/** As under Compose, the set-up runs once, and a later boot starts only the brokers and the daemons. */
async function startCluster(place: Place, personas: string): Promise<void> {
  const { state, scratch } = place;
  const start = (name: string, program: string, args: string[], env = {}): void => {
    const log = openSync(join(scratch, `${name}.log`), "a");
    spawn(program, args, { env: { ...process.env, ...env }, stdio: ["ignore", log, log] });
  };
  const isNew = !existsSync(configFile(place, 0));
  if (isNew) await configureBrokers(place);
  for (const index of BROKERS) start(`broker-${index}`, findBroker(process.env).path, ["-c", configFile(place, index)]);
  if (isNew) {
    const args = ["--space", "main", "--server", serversOf(place)[0], "--auth", "user"];
    await retry({ retryIf: () => true, attempts: 60, delay: 500 }, () => runTrust(state, "space", args));
    await execa("sync", ["--file-system", state]);
  }
  for (const name of DAEMONS) {
    start(name, process.execPath, [programFile(`services/${name}/main`)], {
      ...daemonEnv(name, state, serversOf(place).join(","), { auth: "user", spaces: [] }),
      ...(name === "manager" && managerEnv(state, personas)),
      ...(name === "provisioner" && { COTAL_REPLICAS: "3" }),
      COTAL_HEALTH_PORT: "0",
    });
  }
}

const configFile = ({ scratch }: Place, index: number): string => join(scratch, `broker-${index}.conf`);

/** Changes only the addresses and folders of the configuration that Cotal generates. */
async function configureBrokers(place: Place): Promise<void> {
  const { state } = place;
  mkdirSync(state, { mode: 0o700 });
  await runTrust(state, "init", ["--host", "127.0.0.1", "--port", "4222"]);
  const generated = readFileSync(join(state, "broker", "nats-server.conf"), "utf8");
  const routes = JSON.stringify(BROKERS.map((index) => `nats://127.0.0.1:${6222 + index}`));
  for (const index of BROKERS) {
    mkdirSync(join(state, `broker-${index}`));
    const own = generated
      .replace(":4222", `:${4222 + index}`)
      .replaceAll(`${state}/broker/`, `${state}/broker-${index}/`);
    const cluster = `cluster { name: cotal, listen: "127.0.0.1:${6222 + index}", routes: ${routes} }`;
    writeFileSync(configFile(place, index), `${own}\nserver_name: broker-${index}\n${cluster}\n`);
  }
}

/** Sets up keys and settings as the Compose deployment does, with its broker configuration and production timings. */
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { findBroker } from "../../../launcher/broker/binary.ts";
import type { DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { BUILD_DIRECTORY, programFile, sourceFile } from "../../support/programs/programs.ts";
import { managerSettings } from "./laptop/project.ts";
import type { Network } from "./network.ts";
import {
  LAPTOP,
  MACHINES,
  type HostName,
  type ProcessName,
  SERVERS,
  SPACE,
  addressOf,
  healthPort,
} from "./topology.ts";

type Env = Readonly<Record<string, string | undefined>>;
export type Program = { readonly command: readonly string[]; readonly env: Env };

const CHECKOUT = join(import.meta.dirname, "..", "..", "..");

/** Nothing else is inherited, so a suite's shortened timings never apply. */
const NODE_ENVIRONMENT: Env = {
  PATH: process.env["PATH"],
  NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"] ?? join(CHECKOUT, "node_modules", ".cache", "cotal"),
};

const BROKER_ENVIRONMENT: Env = {
  PATH: process.env["PATH"],
  NATS_MAX_FILE_STORE: "20GB",
  // These save processor time, which all three machines share.
  GOMAXPROCS: "1",
  GOGC: "400",
};

/** The other clients leave most of two cores to agents and tasks. */
const ROUND_WITH_LAPTOP_MS = 20_000;

/** What a process stores on its machine's disk. */
export const dataDirectory = (root: string, machine: HostName, name: ProcessName): string => join(root, machine, name);

/** Runs the deployment's set-up program: `broker` before the brokers start, and `spaces` afterwards. */
export async function initialise(root: string, network: Network, ...args: readonly string[]): Promise<void> {
  const env = {
    ...NODE_ENVIRONMENT,
    COTAL_BROKERS: MACHINES.map(addressOf).join(","),
    COTAL_REPLICAS: "3",
    COTAL_SERVERS: SERVERS.join(","),
    COTAL_AUTH_DEV_ISSUER: "true",
  };
  const command = network.on("a", process.execPath, sourceFile("services/trust/initialise"), "--root", root, ...args);
  await execa(...command, { env, extendEnv: false });
}

/** Copies the shipped broker configuration, changing only the data directory. */
export function installMachine(root: string, machine: HostName): void {
  const directory = join(root, machine);
  mkdirSync(join(directory, "workspace"), { recursive: true });
  const shipped = readFileSync(join(CHECKOUT, "nats-server.conf"), "utf8");
  const data = dataDirectory(root, machine, "broker");
  writeFileSync(join(directory, "nats-server.conf"), shipped.replaceAll('"/data/', `"${data}/`));
  copyFileSync(join(CHECKOUT, "deploy", "nats-cluster.conf"), join(directory, "nats-cluster.conf"));
  symlinkSync(join(root, "broker", "trust"), join(directory, "trust"));
}

export function programOf(root: string, machine: HostName, name: ProcessName, hasLaptop: boolean): Program {
  if (name === "broker") {
    return {
      command: [findBroker(process.env).path, "-c", join(root, machine, "nats-cluster.conf")],
      env: { ...BROKER_ENVIRONMENT, NATS_SERVER_NAME: `broker-${machine}` },
    };
  }
  if (name === "client") {
    const main = join(import.meta.dirname, machine === LAPTOP ? "laptop" : "client", "main.ts");
    const env = {
      ...NODE_ENVIRONMENT,
      HOME: join(root, machine),
      [BUILD_DIRECTORY]: process.env[BUILD_DIRECTORY],
      COTAL_TEST_RELEASED_CHECKOUT: process.env["COTAL_TEST_RELEASED_CHECKOUT"],
      COTAL_TEST_ROUND_MS: process.env["COTAL_TEST_ROUND_MS"] ?? (hasLaptop ? String(ROUND_WITH_LAPTOP_MS) : undefined),
    };
    return { command: [process.execPath, main, root, machine], env };
  }
  return {
    command: [process.execPath, programFile(`services/${name}/main`)],
    env: {
      ...NODE_ENVIRONMENT,
      HOME: join(root, machine),
      COTAL_LOG_LEVEL: process.env["COTAL_LOG_LEVEL"],
      COTAL_SERVERS: SERVERS.join(","),
      COTAL_HEALTH_PORT: String(healthPort(machine, name)),
      [`COTAL_${name.toUpperCase()}_KEYS`]: join(root, "keys", name, "{space}"),
      ...daemonSettings(root, machine)[name],
      ...(name === "auth" && hasLaptop && { COTAL_AUTH_POLICY: "auto" }),
      ...(name === "manager" && hasLaptop && managerSettings(root)),
    },
  };
}

function daemonSettings(root: string, machine: HostName): Partial<Record<DaemonName, Env>> {
  const exchangeFile = join(root, machine, "exchange-{space}.json");
  return {
    provisioner: { COTAL_REPLICAS: "3" },
    auth: {
      COTAL_AUTH_DEV_ISSUER: "true",
      COTAL_AUTH_ROLES: machine === LAPTOP ? "edge" : undefined,
      COTAL_AUTH_SLEEP_AFTER_SECONDS: "10",
      COTAL_AUTH_LOOPBACK: `${SPACE}=127.0.0.1:7480`,
      COTAL_AUTH_LOOPBACK_SECRET_FILE: join(root, "keys", "auth", "{space}", "face.capability"),
      COTAL_AUTH_LOOPBACK_FILE: exchangeFile,
    },
    serving: { COTAL_SERVING_LISTEN: "0.0.0.0", COTAL_SERVING_PLAIN: "true", COTAL_SERVING_HOSTS: addressOf(machine) },
    manager: {
      COTAL_MANAGER_DATA: join(dataDirectory(root, machine, "manager"), "{space}"),
      COTAL_MANAGER_WORKSPACE: join(root, machine, "workspace"),
      COTAL_MANAGER_EXCHANGE: exchangeFile,
    },
  };
}

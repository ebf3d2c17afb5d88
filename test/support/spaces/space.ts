/**
 * A space whose brokers and daemons the test controls one by one, so that it can kill, freeze and restart each. For a
 * space that `cotal up` runs, see local-space.ts.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { SPACE_KEY } from "../../../shared/messaging/contract/channel-config.ts";
import { clientsOf } from "./clients.ts";
import { startCluster } from "../broker/cluster.ts";
import { type DaemonProcess, spawnDaemon } from "./daemon-process.ts";
import { type Fixture, createFixture, deferGroup, extend } from "./fixture.ts";
import { type TestBroker, startBroker } from "../broker/nats-server.ts";
import { runTrust } from "../programs/programs.ts";

type Env = Readonly<Record<string, string>>;

export type BrokersOptions = {
  /** `user` enables sign-in. Add the auth service with `startAuthService`. */
  readonly auth?: "static" | "user" | "open";
  readonly spaces?: readonly string[];
  /** Three brokers instead of one, and three replicas of every store. Not for an open space. */
  readonly cluster?: boolean;
  /** Further settings for the `jetstream` block of a cluster's brokers. */
  readonly jetstreamSettings?: string;
  /** Daemons use only the first broker of a cluster, so that another can fail without disconnecting them. */
  readonly pinDaemons?: boolean;
  /** Tells the credential audit that the test shortens lifetimes, so that rows are pruned sooner. */
  readonly credentialSeconds?: number;
};

export type SpaceOptions = BrokersOptions & {
  /** Set to false to leave `space.delivery` stopped, and so run without mediated reads. */
  readonly delivery?: boolean;
  /** Extra settings of the delivery service. */
  readonly deliveryEnv?: Env;
  /** Extra provisioner settings. */
  readonly env?: Env;
};

/** A daemon that keeps its log across restarts. */
export type DeliveryService = Pick<DaemonProcess, "log" | "isRunning" | "kill"> & {
  /** Resolves once it serves. */
  readonly ready: () => Promise<void>;
  readonly pid: () => number;
  readonly restart: () => void;
};

export type TestBrokers = Awaited<ReturnType<typeof startBrokers>>;
export type TestSpace = Awaited<ReturnType<typeof startSpace>>;

/** Starts the brokers and creates the spaces' accounts, but starts no daemon. */
export function startBrokers({
  auth = "static",
  spaces = ["main"],
  cluster = false,
  jetstreamSettings,
  pinDaemons,
  credentialSeconds,
}: BrokersOptions = {}) {
  return extend(createFixture(), async (fixture) => {
    const { state } = fixture;
    const brokers = cluster
      ? await startCluster(fixture, jetstreamSettings)
      : ([await startSingle(fixture, auth === "open")] as const);
    const servers = brokers.map(({ url }) => url);
    const keep = deferGroup<DaemonProcess>(fixture, (daemon) => daemon.stop());
    const clients = clientsOf(fixture, { servers, spaces, isOpen: () => auth === "open" });
    const addAccounts = async (space: string): Promise<void> => {
      await trust(state, "space", "--space", space, "--server", clients.url, "--auth", auth);
      await clients.audit(space, credentialSeconds);
    };
    if (auth !== "open") for (const space of spaces) await addAccounts(space);
    return {
      ...clients,
      broker: brokers[0],
      brokers,
      addAccounts,
      /** Runs the trust program and returns its parsed output. Throws, with the output, if it fails. */
      trust: (command: string, ...args: readonly string[]) => trust(state, command, ...args),
      /** Starts a daemon without waiting for it. Pass the same `log` again to continue it across restarts. */
      spawn: (name: "provisioner" | "delivery", env: Env = {}, log?: string[]): DaemonProcess => {
        const settings = {
          COTAL_SERVERS: pinDaemons === true ? clients.url : servers.join(","),
          COTAL_SPACES: auth === "open" ? spaces.join(",") : "*",
          COTAL_BROKER: auth === "open" ? "open" : "accounts",
          [`COTAL_${name.toUpperCase()}_KEYS`]: join(state, "spaces", "{space}", name),
          ...(cluster ? { COTAL_REPLICAS: "3" } : {}),
        };
        return keep(spawnDaemon(name, { ...settings, ...env }, log));
      },
    };
  });
}

/** Starts the brokers, the provisioner and the delivery service. */
export async function startSpace(options: SpaceOptions = {}) {
  return extend(await startBrokers(options), async (fixture) => {
    const { spawn, call } = fixture;
    // With sign-in, daemons serve only after the auth service does, which first needs the stores and settings.
    const waitsForAuth = options.auth === "user";
    let provisioner: DaemonProcess;
    const startProvisioner = async (): Promise<void> => {
      provisioner = spawn("provisioner", options.env);
      if (!waitsForAuth) return provisioner.ready;
      for (const space of fixture.spaces) await untilSetUp(fixture, space);
    };
    const started = startProvisioner();
    const delivery = deliveryService(fixture, () => options.deliveryEnv ?? {});
    const hasDelivery = options.delivery !== false;
    if (hasDelivery) delivery.restart();
    await started;
    if (hasDelivery && !waitsForAuth) await delivery.ready();
    return {
      delivery,
      provisioner: {
        /** Resolves once it serves. */
        ready: () => provisioner.ready,
        kill: (signal?: NodeJS.Signals) => provisioner.kill(signal),
        restart: startProvisioner,
        pid: () => provisioner.pid,
        log: () => provisioner.log(),
      },
      /** Starts an additional provisioner and resolves once it is serving. */
      anotherProvisioner: async (env: Env = {}): Promise<DaemonProcess> => {
        const another = spawn("provisioner", { ...options.env, ...env });
        await another.ready;
        return another;
      },
      /** Starts an additional delivery service without waiting for it. `env` is called at each start. */
      startDelivery: (env: () => Env = () => ({})): DeliveryService => {
        const another = deliveryService(fixture, env);
        another.restart();
        return another;
      },
      /** Adds a space to the running broker, and resolves once it is served. */
      addSpace: async (space: string): Promise<void> => {
        await fixture.addAccounts(space);
        await retry(() => call("space", {}, { space, deadlineMs: 1000 }));
        if (hasDelivery) await retry(() => call("channels", {}, { space, deadlineMs: 1000 }));
      },
    };
  });
}

async function trust(state: string, command: string, ...args: readonly string[]): Promise<Record<string, unknown>> {
  return JSON.parse((await runTrust(state, command, args)).split("\n").at(-1) ?? "{}") as Record<string, unknown>;
}

async function startSingle({ state, defer }: Fixture, isOpen: boolean): Promise<TestBroker> {
  const configFile = async (port: number): Promise<string> =>
    String((await trust(state, "init", "--host", "127.0.0.1", "--port", String(port)))["config"]);
  const broker = await startBroker(isOpen ? {} : { configFile });
  defer(broker.stop);
  return broker;
}

/** Its process starts at the first `restart`. */
function deliveryService({ spawn }: TestBrokers, env: () => Env): DeliveryService {
  const log: string[] = [];
  let child: DaemonProcess | undefined;
  const current = (): DaemonProcess => {
    if (child === undefined) throw new Error("the delivery service was never started");
    return child;
  };
  return {
    ready: () => current().ready,
    log: () => log.join(""),
    pid: () => current().pid,
    isRunning: () => child?.isRunning() ?? false,
    kill: (signal) => current().kill(signal),
    restart: () => void (child = spawn("delivery", env(), log)),
  };
}

async function untilSetUp({ openStore }: TestBrokers, space: string): Promise<void> {
  const { channels } = spaceNames(space).bucket;
  const { nc, close } = await openStore(space);
  await retry(async () => {
    const row = await leaderLast(nc, bucketStream(channels), kvKey(channels, SPACE_KEY));
    if (row === undefined) throw new Error("not yet");
  });
  await close();
}

/** Retries until it succeeds or the test times out. */
async function retry(ask: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await ask();
      return;
    } catch {
      await sleep(100);
    }
  }
}

/**
 * A complete space for a test file: a real broker with Cotal's accounts, a provisioner process, and helpers to mint,
 * connect, inspect the store and inject faults.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { type Connection, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { type Call, createCaller } from "../../shared/endpoints/client/caller.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import { leaderLast } from "../../shared/core/broker/storage/reads.ts";
import { inboxPrefix, kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { SPACE_KEY } from "../../shared/messaging/contract/channel-config.ts";
import { OPEN_OWNER, generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import { MintAnswer } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { type Credential, formatCreds, parseCreds, readCredsFile } from "../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { type DeliveryService, spawnDelivery } from "./delivery-process.ts";
import { type IssuedAudit, auditIssues } from "./issued-audit.ts";
import { type TestBroker, startBroker } from "./nats-server.ts";
import { recordState } from "./printed.ts";
import { connectStoreObserver } from "./store-observer.ts";
import { type DaemonProcess, spawnDaemon } from "./daemon-process.ts";
import { runTrust } from "./programs.ts";
import { READS_CLUSTER } from "../../shared/spaces/contract/reads.ts";

export type SpaceOptions = {
  /** `user` enables sign-in. Start the auth service with `auth-service.ts`. */
  readonly auth?: "static" | "user" | "open";
  readonly spaces?: readonly string[];
  /** Set to false to run without a delivery service, and so without mediated reads. */
  readonly delivery?: boolean;
  /** Extra settings of the delivery service. */
  readonly deliveryEnv?: Readonly<Record<string, string>>;
  /** Extra provisioner settings. */
  readonly env?: Readonly<Record<string, string>>;
};

export type MintOptions = {
  readonly actor: string;
  readonly owner?: string;
  readonly name?: string;
  readonly profile?: "agent" | "observer" | "admin" | "channel-writer" | "probe";
  readonly subscribe?: readonly string[];
  readonly publish?: readonly string[];
  readonly role?: string;
  readonly capabilities?: readonly string[];
  readonly space?: string;
};

/** A minted credential's file content and connection details. */
export type Minted = { readonly text: string } & Credential;

export type CallOptions = {
  readonly space?: string;
  readonly as?: Credential;
  readonly deadlineMs?: number;
  /** Defaults to the delivery service for its reads and to the provisioner otherwise. */
  readonly endpoint?: EndpointName;
};

export type TestSpace = {
  readonly state: string;
  readonly url: string;
  readonly broker: TestBroker;
  readonly spaces: readonly string[];
  /** The operator's own credential of a space. */
  readonly operator: (space?: string) => Credential;
  readonly mint: (options: MintOptions) => Promise<Minted>;
  /** Calls an endpoint, as the operator unless told otherwise. */
  readonly call: (command: string, args: unknown, options?: CallOptions) => Promise<unknown>;
  /** A plain connection with this credential; closed at `stop`. */
  readonly connect: (credential: Credential) => Promise<NatsConnection>;
  readonly open: (credential: Credential) => Promise<Connection>;
  /** Connects to an open space with a new lifecycle and no credential. */
  readonly connectOpen: () => Promise<NatsConnection>;
  /** An unrestricted store account connection, for inspection in tests. */
  readonly store: (space?: string) => Promise<NatsConnection>;
  /** Another such connection, which the test may close. */
  readonly openStore: (space?: string) => Promise<Connection>;
  /** Adds a space to the running broker; resolves once it is served. */
  readonly addSpace: (space: string) => Promise<void>;
  /** Runs the trust program and returns its parsed output. */
  readonly trust: (command: string, ...args: readonly string[]) => Promise<Record<string, unknown>>;
  readonly provisioner: {
    /** Resolves once it serves. */
    readonly ready: () => Promise<void>;
    readonly kill: (signal?: NodeJS.Signals) => Promise<void>;
    readonly restart: () => Promise<void>;
    readonly pid: () => number;
    readonly log: () => string;
  };
  /** Starts an additional provisioner and resolves once it is serving. */
  readonly anotherProvisioner: (env?: Readonly<Record<string, string>>) => Promise<ExtraProvisioner>;
  readonly delivery: DeliveryService | undefined;
  /** Records an issued bearer token, whose row is checked when the space stops. */
  readonly issued: (bearer: string, space: string) => void;
  readonly stop: () => Promise<void>;
};

export type ExtraProvisioner = {
  readonly kill: (signal?: NodeJS.Signals) => Promise<void>;
  readonly log: () => string;
};

export async function startSpace(options: SpaceOptions = {}): Promise<TestSpace> {
  const { auth = "static", spaces = ["main"] } = options;
  const state = mkdtempSync(join(tmpdir(), "cotal-space-"));
  const trust: TestSpace["trust"] = async (command, ...args) =>
    JSON.parse((await runTrust(state, command, args)).split("\n").at(-1) ?? "{}") as Record<string, unknown>;
  const broker =
    auth === "open"
      ? await startBroker()
      : await startBroker({ configFile: async (port) => brokerConfig(trust, port) });
  const audits = new Map<string, IssuedAudit>();
  const addTrust = async (space: string): Promise<void> => {
    await trust("space", "--space", space, "--server", broker.url, "--auth", auth);
    audits.set(space, await auditIssues(state, broker.url, space));
  };
  if (auth !== "open") for (const space of spaces) await addTrust(space);

  const opened: Connection[] = [];
  const open = async (credential: Credential): Promise<Connection> => {
    const connection = await openConnection({
      servers: [broker.url],
      authenticator: { jwt: () => credential.jwt, sign: credential.sign },
      inboxPrefix: inboxPrefix(credential.view.uid, credential.view.inboxNonce),
      name: "test",
      reconnect: { kind: "endless" },
    });
    opened.push(connection);
    return connection;
  };
  const connect = async (credential: Credential): Promise<NatsConnection> => (await open(credential)).nc;
  const openPlain = async (): Promise<Connection> => {
    const connection = await openConnection({
      servers: [broker.url],
      inboxPrefix: inboxPrefix(generateLifecycleUid(randomBytes), generateNonce(randomBytes)),
      name: "test",
      reconnect: { kind: "endless" },
    });
    opened.push(connection);
    return connection;
  };

  let child: DaemonProcess;
  const startProvisioner = async (): Promise<void> => {
    child = spawnProvisioner(state, broker.url, options);
    // With sign-in it serves only after the auth service does, which first needs the stores and settings.
    if (auth !== "user") return child.ready;
    for (const space of spaces) await settled(space);
  };
  const settled = async (space: string): Promise<void> => {
    const { channels } = spaceNames(space).bucket;
    const { nc, close } = await openStore(space);
    await served(async () => {
      const row = await leaderLast(nc, bucketStream(channels), kvKey(channels, SPACE_KEY)).catch(() => undefined);
      if (row === undefined) throw new Error("not yet");
    });
    await close();
  };
  const others: DaemonProcess[] = [];
  const paths = trustPaths(state);
  const operator = (space = spaces[0] ?? "main"): Credential => readCredsFile(paths.operatorCreds(space));
  const callers = new Map<string, Promise<Connection>>();
  /** One caller per connection and space, because each uses one of the credential's limited subscriptions. */
  const asking = new Map<string, Call>();
  const call: TestSpace["call"] = async (
    command,
    args,
    { space = spaces[0] ?? "main", as, deadlineMs = 25_000, endpoint = servedBy(command) } = {},
  ) => {
    const credential = auth === "open" ? undefined : (as ?? operator(space));
    const key = credential?.jwt ?? space;
    const pending = callers.get(key) ?? (credential === undefined ? openPlain() : open(credential));
    callers.set(key, pending);
    const connection = await pending;
    const caller = credential?.view ?? {
      principal: principal(OPEN_OWNER, "tester"),
      uid: generateLifecycleUid(randomBytes),
    };
    const ask =
      asking.get(`${space} ${key}`) ??
      createCaller({
        nc: connection.nc,
        space,
        caller: { principal: caller.principal, uid: caller.uid },
        name: "test",
        inboxPrefix: connection.inboxPrefix,
        denials: watchDenials(connection.nc),
        random: randomBytes,
      });
    asking.set(`${space} ${key}`, ask);
    return (await ask(endpoint, command, args, { deadlineMs })).data;
  };

  const openStore = async (space = spaces[0] ?? "main"): Promise<Connection> => {
    if (auth === "open") return openPlain();
    const connection = await connectStoreObserver(state, broker.url, space);
    opened.push(connection);
    return connection;
  };

  const started = startProvisioner();
  const order = { state, url: broker.url, ...(auth === "open" ? { open: spaces } : {}) };
  const delivery =
    options.delivery === false ? undefined : spawnDelivery({ ...order, more: () => options.deliveryEnv ?? {} });
  await started;
  // With sign-in it serves only after the auth service does.
  if (auth !== "user") await delivery?.ready();
  return {
    state,
    url: broker.url,
    broker,
    spaces,
    operator,
    mint: async ({ actor, owner = "acme", name = actor, profile = "agent", space, ...lists }) => {
      const { subscribe, publish, role, capabilities } = lists;
      const key = newKey("user");
      const data = await call(
        "mint",
        {
          profile,
          owner,
          actor,
          name,
          userKey: key.publicKey,
          ...(subscribe === undefined ? {} : { allowSubscribe: subscribe }),
          ...(publish === undefined ? {} : { allowPublish: publish }),
          ...(role === undefined ? {} : { role }),
          ...(capabilities === undefined ? {} : { capabilities }),
        },
        space === undefined ? {} : { space },
      );
      const text = formatCreds(MintAnswer.parse(data).jwt, key);
      return { text, ...parseCreds(text) };
    },
    call,
    connect,
    open,
    connectOpen: async () => (await openPlain()).nc,
    store: async (space) => (await openStore(space)).nc,
    openStore,
    addSpace: async (space) => {
      await addTrust(space);
      await served(() => call("space", {}, { space, deadlineMs: 1000 }));
      if (delivery !== undefined) await served(() => call("channels", {}, { space, deadlineMs: 1000 }));
    },
    trust,
    provisioner: {
      ready: () => child.ready,
      kill: (signal) => child.kill(signal),
      restart: startProvisioner,
      pid: () => child.pid,
      log: () => child.log(),
    },
    anotherProvisioner: async (env = {}) => {
      const another = spawnProvisioner(state, broker.url, { ...options, env: { ...options.env, ...env } });
      others.push(another);
      await another.ready;
      return another;
    },
    delivery,
    issued: (bearer, space) => audits.get(space)?.bearer(bearer),
    stop: async () => {
      await Promise.all(opened.map((connection) => connection.close()));
      await Promise.all([...audits.values()].map((audit) => audit.end()));
      await Promise.all([child, delivery, ...others].map(async (daemon) => daemon?.kill("SIGTERM")));
      await broker.stop();
      recordState(state);
      rmSync(state, { recursive: true, force: true, maxRetries: 3 });
    },
  };
}

/** Returns which of the two daemons serves a built-in command. */
export const servedBy = (command: string): EndpointName =>
  READS_CLUSTER.commands.some(({ name }) => name === command) ? EndpointName.Delivery : EndpointName.Provisioner;

async function brokerConfig(trust: TestSpace["trust"], port: number): Promise<string> {
  const ports = ["--port", String(port)];
  return String((await trust("init", "--host", "127.0.0.1", ...ports))["config"]);
}

function spawnProvisioner(state: string, url: string, { auth, spaces = ["main"], env = {} }: SpaceOptions) {
  return spawnDaemon("provisioner", {
    COTAL_SERVERS: url,
    COTAL_SPACES: auth === "open" ? spaces.join(",") : "*",
    COTAL_PROVISIONER_KEYS: join(state, "spaces", "{space}", "provisioner"),
    COTAL_BROKER: auth === "open" ? "open" : "accounts",
    ...env,
  });
}

/** Retries until it succeeds or the test times out. */
async function served(ask: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await ask();
      return;
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

/**
 * The trust program: a short-lived process, and the only one that reads the operator key. It is run by
 * the CLI, the launcher and the container initialiser. Every command takes `--state DIR`. The operator here is the NATS
 * operator, whose key signs accounts, and the owner secret is the key from which a space derives its owner tokens.
 *
 * ```
 * init             --host H --port N [--open]   create the operator and the broker's configuration
 *                  [--unlimited-consumers]
 * space            --space S --server URL [--auth M]          create or update accounts, streams, keys and credentials
 *                  [--disk-bytes N] [--connections N]
 *                  [--existing]                               (fail instead of creating a space that was removed)
 * work             --space S --server URL                     list the space's open work
 * clients          --space S --server URL                     list the connected actors, and the operator if connected
 * holder           --space S --user U                         sign a JWT that receives the operator's requests
 * remove           --space S --server URL                     disable the accounts, and delete the data and keys
 * renew                                                       replace every credential file that is due
 * revoke           --space S --server URL --users U,U         revoke users and confirm that they are disconnected
 * servers          --server URL                               print each server's limits
 * members          --server URL                               print the cluster's members and the state of their replicas
 * remove-member    --server URL --name N                      remove a dead server from the cluster
 * recreate-streams --space S --server URL --streams N,N       replace lost streams with empty ones
 * backup           --space S --folder DIR                     export the owner secret and mint a read credential
 * restore          --space S --server URL --folder DIR        create new keys and a write credential
 *                  --auth M --digest D                        (D is the digest of the backup's manifest)
 * restored         --space S --server URL --auth M            publish a verified restore
 * rotate           --space S --server URL                     add new keys
 * finish-rotation  --space S --server URL                     withdraw the old keys
 * rotate-broker                                               add a new operator key and system signing key
 * finish-broker    --server URL                               sign every account again and delete the old keys
 * ```
 *
 * Prints one line of JSON. Exits with 0 on success, 3 if the broker is unreachable, and otherwise 1. Commands are safe
 * to repeat, and those that make changes run one at a time.
 *
 * With the single argument `-`, each line of standard input is a command, as a JSON array of its arguments. The program
 * replies to each, and exits after the last or after a failure.
 */
import { tryReadFile } from "../../shared/core/files.ts";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { publishKeyFolders } from "./daemon-trust.ts";
import { CotalError, ErrorCode, badRequest, isUnreachable, toCotalError } from "../../shared/core/contract/errors.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { spaceToken } from "../../shared/core/contract/subjects.ts";
import { USER_NKEY } from "../../shared/core/contract/grammar.ts";
import { parseCreds } from "../../shared/identity/keys/creds.ts";
import { isBeingRemoved, trustPaths } from "../../shared/identity/keys/folder.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { ensureBrokerTrust } from "./broker-trust.ts";
import { serverConfigText } from "./server-config.ts";
import { publishAuth } from "./auth-trust.ts";
import { setAccountLimits } from "./account-limits.ts";
import {
  assertNoUnfinishedRestore,
  beginRestore,
  endRestore,
  exportOwnerIdentity,
  mintBackupCredential,
  mintStoreCredential,
} from "./backup-credentials.ts";
import { mintHolderJwt } from "./holder-jwt.ts";
import { withTrustLock } from "./lock.ts";
import { readOpenWork } from "./open-work.ts";
import { removeSpace } from "./removal.ts";
import { ensureCredentials, renewSpaces } from "./renewal.ts";
import { finishRotation, rotateSigners } from "./rotation.ts";
import { sweepTrust } from "./sweep.ts";
import { addRevoked, ensureSpaceTrust, publishSpace } from "./space-trust.ts";
import {
  READ_ONLY_ATTEMPTS,
  assertServers,
  connectSystem,
  connectedClients,
  connectedUsers,
  serverFacts,
  withSystemConnection,
} from "./system-account.ts";
import { type PushResult, pushSpace } from "./push/push-space.ts";
import { beginBrokerRotation, finishBrokerRotation, pendingRotationStep } from "./broker-rotation.ts";
import { prepareBrokerMonitor } from "../../shared/local/broker-monitor.ts";
import { resolverFolder } from "./push/flush-accounts.ts";
import { resolveSyncMode, resolveWebSocket } from "./broker-settings.ts";
import { recreateLostStreams, setUpStreams } from "./streams.ts";
import { recordStreams, streamNames } from "../../shared/spaces/stream-record.ts";
import { readMembership, removeMember } from "./membership.ts";
import { assertKeyFoldersNotNewer, migrateKeyFolders } from "./migrations/list.ts";
import { knownSpaces, launcherPaths } from "../../shared/local/state-folder.ts";

const MAX_PAYLOAD = 1_048_576;
const EVICTION_WAIT_MS = 10_000;

type Options = Readonly<Record<string, string | boolean | undefined>>;

const COMMANDS: Readonly<Record<string, (options: Options) => Promise<object>>> = {
  init: (options) => runLocked(options, init),
  space: (options) => runLocked(options, space),
  renew: (options) => runLocked(options, renew),
  revoke: (options) => runLocked(options, revoke),
  backup: (options) => runLocked(options, backup),
  restore: (options) => runLocked(options, restore),
  restored: (options) => runLocked(options, restored),
  rotate: (options) => runLocked(options, rotate),
  "finish-rotation": (options) => runLocked(options, finish),
  "rotate-broker": (options) => runLocked(options, () => beginBrokerRotation(required(options, "state"))),
  "finish-broker": (options) =>
    runLocked(options, () => finishBrokerRotation(required(options, "state"), required(options, "server"))),
  remove: (options) => runLocked(options, remove),
  "recreate-streams": (options) => runLocked(options, recreateStreams),
  holder: (options) => runLocked(options, holder),
  members: (options) => withCluster(options, readMembership),
  "remove-member": (options) =>
    withCluster(options, (connection) => removeMember(connection, required(options, "name"))),
  servers,
  work,
  clients,
};

/** A sweep visits the folders of every space, so a process that updates many spaces makes only one. */
const sweptDirectories = new Set<string>();

/** Runs a command under the trust lock, after cleaning up any killed run. */
function runLocked(options: Options, run: (options: Options) => Promise<object>): Promise<object> {
  const stateDir = required(options, "state");
  return withTrustLock(stateDir, () => {
    if (!sweptDirectories.has(stateDir)) sweepTrust(stateDir);
    sweptDirectories.add(stateDir);
    const name = text(options["space"]);
    for (const each of name === undefined ? knownSpaces(stateDir) : [spaceToken(name)])
      assertKeyFoldersNotNewer({ state: stateDir, space: each });
    return run(options);
  });
}

async function init(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const folder = join(stateDir, "broker");
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const trust = options["open"] === true ? undefined : await ensureBrokerTrust(stateDir);
  const config = join(folder, "nats-server.conf");
  const text = serverConfigText({
    host: required(options, "host"),
    port: Number(required(options, "port")),
    monitor: prepareBrokerMonitor(stateDir),
    storeDir: join(folder, "store"),
    resolverDir: resolverFolder(stateDir),
    pidFile: join(folder, "nats-server.pid"),
    maxPayload: MAX_PAYLOAD,
    sync: resolveSyncMode(stateDir),
    webSocket: resolveWebSocket(stateDir),
    unlimitedConsumers: options["unlimited-consumers"] === true,
    ...(trust === undefined
      ? {}
      : {
          trust: {
            operatorJwt: trust.operatorJwt,
            systemAccount: trust.system.publicKey,
            systemJwt: trust.systemJwt,
          },
        }),
  });
  writeFileSync(config, text, { mode: 0o600 });
  return { kind: "broker-config", config };
}

async function space(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  if (options["existing"] === true) assertTrust(stateDir, name);
  const trust = await ensureBrokerTrust(stateDir);
  const now = nowSeconds();
  const server = required(options, "server");
  return withSystemConnection(server, trust, async (connection) => {
    const serverCount = (await assertServers(connection)).length;
    assertNoUnfinishedRestore(stateDir, name);
    const spaceTrust = ensureSpaceTrust(stateDir, name);
    await migrateKeyFolders({ state: stateDir, space: name });
    setAccountLimits(stateDir, name, {
      diskBytes: text(options["disk-bytes"]),
      connections: text(options["connections"]),
    });
    const auth = authMode(options["auth"], storedAuthMode(stateDir, name));
    const pushed = await pushAccounts(options, name, connection);
    const isRecorded = await setUpStreams(stateDir, spaceTrust, { server, serverCount });
    await ensureCredentials(stateDir, spaceTrust, auth, now);
    publishAuth(stateDir, spaceTrust, auth, now);
    publishKeyFolders(stateDir, spaceTrust, auth);
    publishSpace(stateDir, spaceTrust, auth);
    return { kind: "space-trust", space: name, ...pushed, ...(!isRecorded && { hasUnrecordedStreams: true }) };
  });
}

/** Every server must answer, because a silent one may hold the data. */
function recreateStreams(options: Options): Promise<object> {
  return withExistingSpace(options, async ({ state: stateDir, name, push, serverCount }) => {
    // A broker that has lost its volume has lost the accounts too.
    await push();
    const broker = { server: required(options, "server"), serverCount };
    const names = required(options, "streams").split(",");
    return {
      kind: "streams-recreated",
      ...(await recreateLostStreams(ensureSpaceTrust(stateDir, name), broker, names)),
    };
  });
}

async function withCluster(options: Options, run: (connection: Connection) => Promise<object>): Promise<object> {
  const trust = await ensureBrokerTrust(required(options, "state"));
  return withSystemConnection(required(options, "server"), trust, run, READ_ONLY_ATTEMPTS);
}

/** Holds the lock only to mint a credential, because reading a large store takes long. */
async function work(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  const credential = await withTrustLock(stateDir, async () => {
    assertTrust(stateDir, name);
    assertNoUnfinishedRestore(stateDir, name);
    const auth = authMode(undefined, storedAuthMode(stateDir, name));
    const minted = await mintStoreCredential(stateDir, ensureSpaceTrust(stateDir, name), auth, "backup", nowSeconds());
    return parseCreds(minted.text);
  });
  const connection = await connectSystem(required(options, "server"), credential, READ_ONLY_ATTEMPTS);
  try {
    return { kind: "open-work", space: name, work: await readOpenWork(connection.nc, name) };
  } finally {
    await connection.close();
  }
}

async function clients(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  const { trust, front } = await withTrustLock(stateDir, async () => {
    assertTrust(stateDir, name);
    return { trust: await ensureBrokerTrust(stateDir), front: ensureSpaceTrust(stateDir, name).keys.front };
  });
  const list = (connection: Connection): Promise<string[]> =>
    connectedClients(connection, front.publicKey, tryReadFile(launcherPaths(stateDir).notifierConnection(name)));
  const actors = await withSystemConnection(required(options, "server"), trust, list, READ_ONLY_ATTEMPTS);
  return { kind: "clients", space: name, actors };
}

async function holder(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  const user = required(options, "user");
  if (!USER_NKEY.test(user)) throw badRequest("--user must be a user's public key", "pass a key that starts with U");
  assertTrust(stateDir, name);
  if (storedAuthMode(stateDir, name) !== "user")
    throw badRequest(`space ${name} never sleeps`, "name a space with sign-in");
  return {
    kind: "holder",
    space: name,
    jwt: await mintHolderJwt(stateDir, ensureSpaceTrust(stateDir, name), user, nowSeconds()),
  };
}

function remove(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  if (!isBeingRemoved(stateDir, name)) assertTrust(stateDir, name);
  return removeSpace(stateDir, name, required(options, "server"));
}

async function renew(options: Options): Promise<object> {
  await renewSpaces(required(options, "state"), nowSeconds());
  return { kind: "renewed" };
}

/** Generates new signing keys. The old ones stay valid until `finish-rotation`. */
async function rotate(options: Options): Promise<object> {
  return withExistingSpace(options, async ({ state: stateDir, name, push }) => {
    const now = nowSeconds();
    const keys = await rotateSigners(stateDir, name, now, push);
    const spaceTrust = ensureSpaceTrust(stateDir, name);
    const auth = authMode(undefined, storedAuthMode(stateDir, name));
    // The sentinel is reissued below only if it is missing, and the old one would fail once the rotation finishes.
    rmSync(trustPaths(stateDir).sentinel(name), { force: true });
    await ensureCredentials(stateDir, spaceTrust, auth, now);
    publishAuth(stateDir, spaceTrust, auth, now);
    return { kind: "rotated", space: name, keys };
  });
}

async function finish(options: Options): Promise<object> {
  return withExistingSpace(options, async ({ state: stateDir, name, push }) => ({
    kind: "rotation-finished",
    space: name,
    ...(await finishRotation(stateDir, name, nowSeconds(), push)),
  }));
}

type SpaceUpdate = {
  /** Path of the state directory. */
  readonly state: string;
  readonly name: string;
  readonly serverCount: number;
  /** Signs the space's accounts and sends them to the broker. */
  readonly push: () => Promise<void>;
};

/** Connects to the broker in order to change an existing space's accounts. */
async function withExistingSpace(options: Options, run: (update: SpaceUpdate) => Promise<object>): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  assertTrust(stateDir, name);
  assertNoUnfinishedRestore(stateDir, name);
  const trust = await ensureBrokerTrust(stateDir);
  return withSystemConnection(required(options, "server"), trust, async (connection) => {
    const serverCount = (await assertServers(connection)).length;
    let pushed: PushResult = {};
    const push = async (): Promise<void> => {
      pushed = await pushAccounts(options, name, connection);
    };
    const result = await run({ state: stateDir, name, serverCount, push });
    return { ...result, ...pushed };
  });
}

/** Does not contact the broker. */
async function backup(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  assertTrust(stateDir, name);
  assertNoUnfinishedRestore(stateDir, name);
  const spaceTrust = ensureSpaceTrust(stateDir, name);
  exportOwnerIdentity(stateDir, spaceTrust, required(options, "folder"));
  const auth = authMode(undefined, storedAuthMode(stateDir, name));
  return {
    kind: "backup-trust",
    space: name,
    ...(await mintBackupCredential(stateDir, spaceTrust, auth, "backup", nowSeconds())),
  };
}

/** Creates or reuses the keys and accounts to restore into. Phase `proved` means the data is restored and verified. */
async function restore(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  const auth = authMode(options["auth"], storedAuthMode(stateDir, name));
  const { phase } = beginRestore(stateDir, name, required(options, "folder"), required(options, "digest"));
  if (phase === "proved") return { kind: "restore-trust", space: name, phase };
  const trust = await ensureBrokerTrust(stateDir);
  const now = nowSeconds();
  return withSystemConnection(required(options, "server"), trust, async (connection) => {
    await assertServers(connection);
    const spaceTrust = ensureSpaceTrust(stateDir, name);
    await pushAccounts(options, name, connection);
    const credential = await mintBackupCredential(stateDir, spaceTrust, auth, "restore", now);
    return { kind: "restore-trust", space: name, phase, ...credential };
  });
}

/** Revokes the restore credentials and lets the daemons open the space. */
async function restored(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  addRevoked(stateDir, name, endRestore(stateDir, name), nowSeconds());
  recordStreams(trustPaths(stateDir).provisioner(name), streamNames(name));
  return space(options);
}

async function revoke(options: Options): Promise<object> {
  const stateDir = required(options, "state");
  const name = spaceToken(required(options, "space"));
  const users = required(options, "users").split(",").map(userKey);
  assertTrust(stateDir, name);
  const trust = await ensureBrokerTrust(stateDir);
  const now = nowSeconds();
  addRevoked(stateDir, name, users, now);
  return withSystemConnection(required(options, "server"), trust, async (connection) => {
    const pushed = await pushAccounts(options, name, connection);
    const stillConnected = await retry({ until: (count) => count === 0, delay: 250, timeoutMs: EVICTION_WAIT_MS }, () =>
      connectedUsers(connection, users),
    );
    if (stillConnected > 0) {
      throw new CotalError(ErrorCode.FailedPrecondition, `${stillConnected} revoked connections are still open`, {
        next: "run the command again; if they stay open, restart the broker",
      });
    }
    return { kind: "revoked", space: name, users: users.length, ...pushed };
  });
}

/** Prevents a command for an existing space from generating new keys in the wrong directory. */
function assertTrust(stateDir: string, name: string): void {
  const { operatorKey, spaceTrust } = trustPaths(stateDir);
  if (existsSync(operatorKey) && existsSync(spaceTrust(name))) return;
  throw new CotalError(ErrorCode.FailedPrecondition, `${stateDir} does not hold the keys of space ${name}`, {
    next: "use the state directory in which the space was created",
  });
}

/** Accepts only a user's public key. `*`, for example, would revoke every user of the account. */
function userKey(text: string): string {
  if (USER_NKEY.test(text)) return text;
  throw badRequest(
    `${JSON.stringify(keepStart(text, 80))} is not a user key`,
    "pass the public keys of the credentials to revoke",
  );
}

async function servers(options: Options): Promise<object> {
  const trust = await ensureBrokerTrust(required(options, "state"));
  return withSystemConnection(
    required(options, "server"),
    trust,
    async (connection) => {
      const { servers: facts, gap } = await serverFacts(connection);
      return { kind: "servers", servers: facts, gap, rotation: pendingRotationStep(trust, facts) };
    },
    READ_ONLY_ATTEMPTS,
  );
}

async function pushAccounts(options: Options, space: string, system: Connection): Promise<PushResult> {
  const [stateDir, server] = [required(options, "state"), required(options, "server")];
  return pushSpace({ stateDir, space, broker: await ensureBrokerTrust(stateDir), server, system });
}

function text(option: string | boolean | undefined): string | undefined {
  return typeof option === "string" ? option : undefined;
}

/** A space keeps the auth mode that it was created with. */
function authMode(requested: unknown, existing: "static" | "user" | undefined): "static" | "user" {
  if (requested !== undefined && requested !== "static" && requested !== "user") {
    throw badRequest(`--auth ${JSON.stringify(requested)} is unknown`, "use static or user");
  }
  if (requested === undefined || existing === undefined || requested === existing)
    return existing ?? requested ?? "user";
  throw new CotalError(
    ErrorCode.FailedPrecondition,
    `the space was created with auth mode ${existing}, which cannot be changed`,
    {
      next: `omit --auth, or create another space with --auth ${requested}`,
    },
  );
}

function required(options: Options, name: string): string {
  const value = options[name];
  if (typeof value !== "string" || value === "") throw badRequest(`--${name} is missing`);
  return value;
}

async function main(): Promise<number> {
  if (process.argv[2] !== "-") return runCommand(process.argv.slice(2));
  for await (const line of createInterface({ input: process.stdin })) {
    const code = await runCommand(z.array(z.string()).safeParse(parseJson(line)).data ?? [line]);
    if (code !== 0) return code;
  }
  return 0;
}

async function runCommand([command = "", ...rest]: readonly string[]): Promise<number> {
  try {
    const run = Object.hasOwn(COMMANDS, command) ? COMMANDS[command] : undefined;
    if (run === undefined)
      throw badRequest(`unknown command ${JSON.stringify(command)}`, `use one of ${Object.keys(COMMANDS).join(", ")}`);
    const string = { type: "string" } as const;
    const { values } = parseArgs({
      args: rest,
      options: {
        state: string,
        space: string,
        server: string,
        host: string,
        port: string,
        user: string,
        users: string,
        streams: string,
        name: string,
        folder: string,
        digest: string,
        auth: string,
        "disk-bytes": string,
        connections: string,
        open: { type: "boolean" },
        existing: { type: "boolean" },
        "unlimited-consumers": { type: "boolean" },
      },
    });
    process.stdout.write(`${JSON.stringify(await run(values))}\n`);
    return 0;
  } catch (thrown) {
    const error = toCotalError(thrown);
    process.stdout.write(
      `${JSON.stringify({ kind: "error", code: error.code, message: error.message, next: error.next })}\n`,
    );
    return isUnreachable(error) ? 3 : 1;
  }
}

// Exit explicitly, so that an abandoned connection attempt cannot keep the process running.
void main().then((code) => process.exit(code));

/**
 * Prepares the volumes of a container deployment. It runs at every `docker compose up` and preserves existing keys.
 *
 * ```
 * broker             before the broker starts: create its operator and the files that its configuration includes
 * spaces SPACE...    after it starts: create accounts, and put each daemon's keys in that daemon's volume
 * add SPACE          the same for one more space, which the running daemons then serve (`added-spaces.ts`)
 * folders SPACE...   before a restore: create only the empty key folders
 * recover KEY_FILE   on a new first machine: fill the volumes from the copy on standard input (`key-copy/copy.ts`)
 * --root DIR         the parent of the volumes below (default: /)
 *
 * /state                   operator and identity keys; of the long-running containers, only the renewer mounts it
 * /broker/trust            included by the broker; its only secret is a cluster's route password
 * /broker/data*            the brokers' data, which is only read (`broker-stores.ts`)
 * /keys/<daemon>/<space>   one volume per daemon, which sees it read-only as /keys/<space>
 * /desk                    the operator's state directory: credential, sentinel, exchange address and access secret
 * ```
 *
 * Invariants
 * 1. Only the trust program, a separate process, reads or generates account keys.
 * 2. A key folder is linked to its volume before anything is written to it.
 * 3. Only one initialiser at a time runs on a state directory, even across containers.
 * 4. An invalid file is reported by name, and never replaced or used.
 * 5. The cluster's configuration is not written for a single broker's data, so that broker cannot start as a member.
 */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, lstatSync, mkdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { text as readText } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";
import { CotalError, ErrorCode, Outcome, badRequest, toCotalError } from "../../shared/core/contract/errors.ts";
import { shippedFile } from "../../shared/core/shipped-files.ts";
import { spaceToken } from "../../shared/core/contract/subjects.ts";
import {
  assertNotBeingRemoved,
  isBeingRemoved,
  readOrCreateFile,
  readOrCreateSecret,
  readTrustFile,
  trustPaths,
  writePrivate,
} from "../../shared/identity/keys/folder.ts";
import { DEV_ISSUER_FILES, loadOrCreateDevIssuer } from "../../shared/identity/keys/dev-issuer.ts";
import { FIRST_ADDED_PORT, FIRST_EXCHANGE_PORT, LAST_EXCHANGE_PORT } from "../../shared/identity/keys/exchange-port.ts";
import { jsonObject } from "../../shared/core/keys/nats-jwt.ts";
import { sweepStaged } from "../../shared/core/keys/staged-file.ts";
import { withTrustLock, withInitialiserLock } from "./lock.ts";
import { ROUTE_PINGS, operatorConfigText } from "./server-config.ts";
import { ADDED_FILE, addedPort, addedSpaces } from "../../shared/identity/keys/added-spaces.ts";
import { assertCanJoinCluster, assertCanRunAlone, recordCluster } from "./broker-stores.ts";
import { clientPingText, syncOverrideText, webSocketText } from "./broker-settings.ts";
import { recoverKeys } from "./key-copy/copy.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { parseSecret } from "../../shared/identity/keys/daemon-folder.ts";

const { values, positionals } = parseArgs({
  options: { root: { type: "string", default: "/" } },
  allowPositionals: true,
});
const rootPath = (...path: readonly string[]): string => join(values.root, ...path);
const VOLUMES = {
  state: rootPath("state"),
  broker: rootPath("broker", "trust"),
  keys: rootPath("keys"),
  desk: rootPath("desk"),
} as const;
const SERVER = process.env["COTAL_SERVERS"] ?? "nats://broker:4222";

const statePaths = trustPaths(VOLUMES.state);
const operatorState = trustPaths(VOLUMES.desk);
const ACCESS_SECRET_FILE = "face.capability";

/** Removes a killed run's temporary files. Takes the trust lock, since that run's trust program may still be alive. */
async function sweep(names: readonly string[]): Promise<void> {
  const all = (): boolean => true;
  await withTrustLock(VOLUMES.state, () => {
    for (const folder of [VOLUMES.broker, join(VOLUMES.desk, "run")]) sweepStaged(folder, all);
    for (const name of names) {
      sweepStaged(operatorState.space(name), all);
      for (const daemon of DAEMON_NAMES) sweepStaged(join(VOLUMES.keys, daemon, name), (file) => file === ADDED_FILE);
      sweepStaged(
        join(VOLUMES.keys, "auth", name),
        (file) => file === ACCESS_SECRET_FILE || DEV_ISSUER_FILES.has(file),
      );
    }
  });
}

async function initBroker(): Promise<void> {
  const brokers = (process.env["COTAL_BROKERS"] ?? "").split(",").filter((name) => name !== "");
  const clusterFile = join(VOLUMES.broker, "cluster.conf");
  recordCluster(VOLUMES.state, Number(process.env["COTAL_CLUSTER_NUMBER"] ?? 0));
  if (brokers.length > 1) assertCanJoinCluster(rootPath("broker"));
  // Without that file, the operator may have a cluster configuration of their own.
  else if (existsSync(clusterFile)) assertCanRunAlone(rootPath("broker"));
  await sweep([]);
  runTrust("init", "--host", "0.0.0.0", "--port", "4222");
  const [operatorJwt, systemJwt] = [statePaths.operatorJwt, statePaths.systemJwt].map((path) =>
    readFileSync(path, "utf8").trim(),
  );
  if (operatorJwt === undefined || systemJwt === undefined)
    throw new CotalError(ErrorCode.Internal, "the trust program created no operator");
  const systemAccount = String(jsonObject(systemJwt.split(".")[1] ?? "")?.["sub"]);
  writePrivate(
    join(VOLUMES.broker, "operator.conf"),
    operatorConfigText({ operatorJwt, systemAccount, systemJwt }) +
      clientPingText() +
      syncOverrideText(VOLUMES.state) +
      webSocketText(),
  );
  if (brokers.length > 1) writePrivate(clusterFile, clusterText(brokers));
}

/** The brokers' cluster configuration. Routes are fully trusted, so they require a password. */
function clusterText(brokers: readonly string[]): string {
  const secret = readOrCreateSecret(join(statePaths.root, "route.secret")).toString("hex");
  const routes = brokers.map((name) => JSON.stringify(`nats://route:${secret}@${name}:6222`));
  return [
    "name: cotal",
    'listen: "0.0.0.0:6222"',
    `authorization { user: route, password: ${JSON.stringify(secret)}, timeout: 2 }`,
    ROUTE_PINGS,
    `routes: [${routes.join(", ")}]`,
    "",
  ].join("\n");
}

async function initSpaces(names: readonly string[]): Promise<void> {
  if (names.length === 0) throw badRequest("no space was given", "set COTAL_SPACES, for example to main");
  const tokens = names.map((text) => spaceToken(text.trim()));
  const added = [...addedPorts()].filter(([name]) => !tokens.includes(name) && !isBeingRemoved(VOLUMES.state, name));
  await sweep([...tokens, ...added.map(([name]) => name)]);
  for (const [n, name] of tokens.entries()) {
    initSpace(name, FIRST_EXCHANGE_PORT + n);
    // A space that was added and is now listed takes its port from the list.
    for (const file of addedFiles(name)) rmSync(file, { force: true });
  }
  for (const [name, port] of added) initAddedSpace(name, port);
}

async function addSpace([name = "", ...others]: readonly string[]): Promise<void> {
  if (others.length > 0 || spaceToken(name) !== name)
    throw badRequest("expected one space name", "use only letters, digits, _ and -");
  if ((process.env["COTAL_SPACES"] ?? "").split(",").some((listed) => listed.trim() === name))
    throw badRequest(`${name} is already in COTAL_SPACES`, "choose another name");
  const ports = addedPorts();
  const port = ports.get(name) ?? Math.max(FIRST_ADDED_PORT - 1, ...ports.values()) + 1;
  if (port > LAST_EXCHANGE_PORT) throw badRequest("no exchange port is left for a space", "use another deployment");
  await sweep([name]);
  initAddedSpace(name, port);
}

/** The provisioner's file is written first, so a later run completes an interrupted one with the same port. */
const addedFiles = (name: string): string[] =>
  DAEMON_NAMES.map((daemon) => join(VOLUMES.keys, daemon, name, ADDED_FILE));

function addedPorts(): Map<string, number> {
  const keys = join(VOLUMES.keys, "provisioner", "{space}");
  return new Map(addedSpaces("provisioner", keys).map((name) => [name, addedPort("provisioner", keys, name) ?? 0]));
}

function initAddedSpace(name: string, port: number): void {
  initSpace(name, port);
  for (const file of addedFiles(name)) writePrivate(file, String(port));
}

function linkFolders(name: string): void {
  assertNotBeingRemoved(VOLUMES.state, name);
  for (const daemon of DAEMON_NAMES) link(statePaths.keys(daemon, name), join(VOLUMES.keys, daemon, name));
  link(dirname(statePaths.operatorCreds(name)), dirname(operatorState.operatorCreds(name)));
}

function initSpace(name: string, port: number): void {
  linkFolders(name);
  // An existing space keeps its mode.
  const modeOption = storedAuthMode(VOLUMES.state, name) === undefined ? ["--auth", newSpaceMode()] : [];
  runTrust("space", "--space", name, "--server", SERVER, ...modeOption);
  const accessSecret = readOrCreateFile(
    join(VOLUMES.keys, "auth", name, ACCESS_SECRET_FILE),
    () => randomBytes(32).toString("base64url"),
    parseAccessSecret,
  );
  // The rest sets up sign-in. A static space has no sentinel and needs none of it.
  if (!existsSync(statePaths.sentinel(name))) return;
  // Create the development issuer's key here, because the auth service mounts its folder read-only.
  if (process.env["COTAL_AUTH_DEV_ISSUER"] === "true") loadOrCreateDevIssuer(statePaths.auth(name));
  const exchange = { url: `http://127.0.0.1:${port}`, capability: accessSecret };
  writePrivate(join(VOLUMES.desk, "run", `exchange-${name}.json`), JSON.stringify(exchange));
}

function newSpaceMode(): string {
  const mode = process.env["COTAL_SPACE_AUTH"] || "user";
  if (mode === "user" || mode === "static") return mode;
  throw badRequest(`COTAL_SPACE_AUTH is ${JSON.stringify(mode)}`, "use static or user");
}

async function recover([keyFile = ""]: readonly string[]): Promise<void> {
  const recoveryKey = readTrustFile(keyFile, (text) => parseSecret(text.trim()));
  recoverKeys(values.root, await readText(process.stdin), recoveryKey);
}

function parseAccessSecret(text: string): string {
  if (!/^[A-Za-z0-9_-]{43}$/.test(text)) throw new TypeError("malformed");
  return text;
}

/** Links `path` to `target` on another volume. Rejects an ordinary folder at `path`, which no daemon could see. */
function link(path: string, target: string): void {
  mkdirSync(target, { recursive: true, mode: 0o700 });
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) symlinkSync(target, path);
  else if (!found.isSymbolicLink() || readlinkSync(path) !== target) {
    throw new CotalError(ErrorCode.FailedPrecondition, `${path} is not a link to ${target}`, {
      outcome: Outcome.NotExecuted,
      next: `move its contents into ${target}, remove ${path}, and run this again`,
    });
  }
}

/** Runs the trust program with inherited output, and exits if it fails. */
function runTrust(...args: readonly string[]): void {
  const program = shippedFile("services/trust/main.ts");
  const [command = "", ...rest] = args;
  const { status } = spawnSync(process.execPath, [program, command, "--state", VOLUMES.state, ...rest], {
    stdio: ["ignore", "inherit", "inherit"],
  });
  if (status !== 0) process.exit(status ?? 1);
}

const [commandName = "", ...names] = positionals;
const COMMANDS: Readonly<Record<string, () => Promise<void> | void>> = {
  broker: initBroker,
  spaces: () => initSpaces(names.flatMap((list) => list.split(","))),
  add: () => addSpace(names),
  folders: () => names.map(spaceToken).forEach(linkFolders),
  recover: () => recover(names),
};

async function main(): Promise<void> {
  try {
    const run = Object.hasOwn(COMMANDS, commandName) ? COMMANDS[commandName] : undefined;
    if (run === undefined)
      throw badRequest(`unknown command ${JSON.stringify(commandName)}`, "use broker, spaces, add, folders or recover");
    await withInitialiserLock(VOLUMES.state, run);
  } catch (thrown) {
    const { code, message, next } = toCotalError(thrown);
    process.stdout.write(`${JSON.stringify({ kind: "error", code, message, next })}\n`);
    process.exitCode = 1;
  }
}

// The image's build bundles this file as CommonJS, which has no top-level await.
void main();

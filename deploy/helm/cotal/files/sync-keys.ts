/**
 * The trust pod's program. It runs services/trust/initialise.ts, which creates keys and renews credentials, and copies
 * the broker's and each daemon's files into their Secrets. The triggers' listener and the notifier get the operator's
 * credential. It is mounted from a ConfigMap, so it imports only Node.
 *
 * Invariants
 * 1. Nothing is copied from the `state` folder, which has the operator key and the accounts' identity keys.
 * 2. A new, empty volume never replaces the keys of an existing installation.
 * 3. While RESTORING is true, no space is created and no daemon gets its keys.
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { basename, join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

const SYNC_MS = 30_000;
const RETRY_MS = 5000;
/** Hourly, or six times per lifetime if that is more often. */
const RENEW_MS = 1000 * Math.min(3600, Number(process.env["COTAL_MAX_CREDENTIAL_SECONDS"] || Infinity) / 6);
const REQUEST_TIMEOUT_MS = 30_000;
const INITIALISE_TIMEOUT_MS = 600_000;

const DATA = variable("DATA_DIR");
const SPACES = variable("COTAL_SPACES");
const RELEASE = variable("RELEASE");
const READY_FILE = variable("READY_FILE");
const IS_RESTORING = variable("RESTORING") === "true";
const WEBHOOK_SPACE = process.env["WEBHOOK_SPACE"];
const BROKER_SECRET = `${RELEASE}-broker-trust`;

type Secret = { readonly data?: Readonly<Record<string, string>> };

function variable(name: string): string {
  const value = process.env[name];
  if (value === undefined) throw new Error(`${name} is not set`);
  return value;
}

function log(level: "info" | "error", msg: string, fields: object): void {
  process.stdout.write(`${JSON.stringify({ level, time: new Date().toISOString(), msg, ...fields })}\n`);
}

/** Reads the token for each request, because Kubernetes rotates it. Errors omit the response, which may quote keys. */
async function requestSecret(method: "GET" | "PUT", name: string, body?: Secret): Promise<Secret> {
  const account = (file: string): string => readFileSync(join(variable("SERVICE_ACCOUNT_DIR"), file), "utf8").trim();
  const options = {
    method,
    host: variable("KUBERNETES_SERVICE_HOST"),
    port: variable("KUBERNETES_SERVICE_PORT"),
    path: `/api/v1/namespaces/${account("namespace")}/secrets/${name}`,
    ca: account("ca.crt"),
    headers: { authorization: `Bearer ${account("token")}`, "content-type": "application/json" },
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(options, resolve).on("error", reject).end(JSON.stringify(body));
  });
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(`${method} of Secret ${name} returned ${response.statusCode}`);
  return JSON.parse(answer) as Secret;
}

async function publish(name: string, folder: string, ...otherFiles: readonly string[]): Promise<void> {
  const inFolder = readdirSync(folder).filter((file) => !file.endsWith(".tmp"));
  const files = [...inFolder.map((file) => join(folder, file)), ...otherFiles];
  const data = Object.fromEntries(files.map((file) => [basename(file), readFileSync(file, "base64")]));
  const secret = await requestSecret("GET", name);
  if (isDeepStrictEqual(secret.data ?? {}, data)) return;
  await requestSecret("PUT", name, { ...secret, data });
  log("info", "Updated a Secret", { name });
}

async function publishDaemonKeys(): Promise<void> {
  for (const daemon of readdirSync(join(DATA, "keys"))) {
    for (const space of SPACES.split(",")) {
      const folder = join(DATA, "keys", daemon, space);
      // This file is written last.
      if (existsSync(join(folder, "space.json"))) await publish(`${RELEASE}-keys-${daemon}-${space}`, folder);
    }
  }
}

async function publishOperatorCredential(space: string): Promise<void> {
  // This file is written last.
  const exchange = join(DATA, "desk", "run", `exchange-${space}.json`);
  if (!existsSync(exchange)) return;
  const folder = join(DATA, "desk", "spaces", space);
  await publish(`${RELEASE}-operator`, join(folder, "operator"), join(folder, "sentinel.jwt"), exchange);
}

function run(...args: readonly string[]): void {
  execFileSync(process.execPath, args, { stdio: "inherit", timeout: INITIALISE_TIMEOUT_MS });
}

const initialise = (...args: readonly string[]): void => run("services/trust/initialise.ts", ...args, "--root", DATA);

async function assertKeysNotLost(): Promise<void> {
  if (existsSync(join(DATA, "state", "trust", "operator.nk"))) return;
  if ((await requestSecret("GET", BROKER_SECRET)).data === undefined) return;
  throw new Error(`the volume has no operator key, but Secret ${BROKER_SECRET} names an operator; restore the volume`);
}

let initialiseAt = 0;

async function sync(): Promise<void> {
  await assertKeysNotLost();
  const isDue = Date.now() >= initialiseAt;
  if (isDue) initialise("broker");
  await publish(BROKER_SECRET, join(DATA, "broker", "trust"));
  if (IS_RESTORING) {
    if (isDue) initialise("folders", ...SPACES.split(","));
    // Only once, so that it never runs during `cotal restore`.
    initialiseAt = Infinity;
    return;
  }
  try {
    if (isDue) initialiseSpaces();
  } finally {
    await publishDaemonKeys();
    if (WEBHOOK_SPACE !== undefined) await publishOperatorCredential(WEBHOOK_SPACE);
  }
}

function initialiseSpaces(): void {
  try {
    // This needs all brokers to be running, with the Secret above.
    initialise("spaces", SPACES);
    initialiseAt = Date.now() + RENEW_MS;
  } catch (error) {
    // Credentials must not expire because one broker is down.
    run("services/trust/main.ts", "renew", "--state", join(DATA, "state"));
    throw error;
  }
}

for (;;) {
  try {
    await sync();
    writeFileSync(READY_FILE, "");
    await sleep(Math.min(SYNC_MS, RENEW_MS));
  } catch (error) {
    rmSync(READY_FILE, { force: true });
    log("error", "Cannot update the keys; retrying", { reason: String(error) });
    await sleep(RETRY_MS);
  }
}

/** Locates the nats-server binary and checks its version. */
import { execFile, spawnSync } from "node:child_process";
import { homedir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { promisify } from "node:util";
import { isExecutable } from "../../shared/core/files.ts";
import { assertBrokerVersion } from "../../shared/core/broker/connection/minimum-version.ts";
import { compareVersions } from "../../shared/core/broker/compare-versions.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { assetPath } from "../program-path.ts";

/** `npm` is the copy in Cotal's own package. */
export type BrokerBinary = { readonly path: string; readonly from: "NATS_SERVER_BIN" | "PATH" | "installed" | "npm" };
type Env = Readonly<Record<string, string | undefined>>;

const VERSION = /\d+\.\d+\.\d+\S*/;

/** Where the build puts its own copy of the binary, relative to the build's root. */
export const BUNDLED_BROKER = `bin/nats-server-${process.platform}-${process.arch}`;

/** Where `cotal broker install` puts the binary. */
export function installedBrokerPath(env: Env): string {
  return resolve(env["XDG_DATA_HOME"] || join(homedir(), ".local", "share"), "cotal", "nats-server");
}

/**
 * Prefers, in order: `NATS_SERVER_BIN`, the binary on PATH if it is newer than the next choice, the installed binary,
 * and the packaged one. Throws `failed-precondition` if there is none, or if `NATS_SERVER_BIN` is set but unusable.
 */
export function findBroker(env: Env): BrokerBinary {
  const configured = env["NATS_SERVER_BIN"];
  if (configured !== undefined && configured !== "") {
    if (!isExecutable(configured))
      throw noBrokerError(`NATS_SERVER_BIN is set to ${configured}, which is not executable`);
    return { path: configured, from: "NATS_SERVER_BIN" };
  }
  const installed = installedBrokerPath(env);
  const fallback = isExecutable(installed) ? installed : brokerFromBuild();
  const onPath = (env["PATH"] ?? "")
    .split(delimiter)
    .filter((directory) => directory !== "")
    .map((directory) => join(directory, "nats-server"))
    .find(isExecutable);
  if (onPath !== undefined && (fallback === undefined || compareVersions(versionOf(onPath), versionOf(fallback)) > 0)) {
    return { path: onPath, from: "PATH" };
  }
  if (fallback === undefined) throw noBrokerError("cannot find nats-server on this machine");
  return { path: fallback, from: fallback === installed ? "installed" : "npm" };
}

/** Returns "0" for a binary that does not work. */
function versionOf(path: string): string {
  return VERSION.exec(spawnSync(path, ["--version"], { encoding: "utf8", timeout: 10_000 }).stdout)?.[0] ?? "0";
}

/** Returns the binary's version. Throws `failed-precondition` if it is too old. */
export async function brokerVersion(binary: BrokerBinary): Promise<string> {
  let text: string;
  try {
    text = (await promisify(execFile)(binary.path, ["--version"], { timeout: 10_000 })).stdout;
  } catch (cause) {
    throw noBrokerError(`${binary.path} could not be run`, cause);
  }
  const version = VERSION.exec(text)?.[0];
  if (version === undefined) throw noBrokerError(`${binary.path} did not report a nats-server version`);
  assertSupportedVersion(binary, version);
  return version;
}

function assertSupportedVersion({ path, from }: BrokerBinary, version: string): void {
  try {
    assertBrokerVersion(version);
  } catch (thrown) {
    if (!(thrown instanceof CotalError)) throw thrown;
    const { code, message, next } = thrown;
    throw new CotalError(code, `${path} (from ${from}): ${message}`, {
      outcome: Outcome.NotExecuted,
      ...(next === undefined ? {} : { next }),
      cause: thrown,
    });
  }
}

function brokerFromBuild(): string | undefined {
  const path = assetPath(BUNDLED_BROKER);
  return isExecutable(path) ? path : undefined;
}

function noBrokerError(message: string, cause?: unknown): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, message, {
    outcome: Outcome.NotExecuted,
    next: "run cotal broker install, or put nats-server 2.12 or newer on PATH or in NATS_SERVER_BIN",
    ...(cause === undefined ? {} : { cause }),
  });
}

/**
 * The layout of the state directory, which has mode 0700.
 *
 * - `broker/`: the broker's configuration, accounts and store
 * - `trust/`, `spaces/`: keys and credentials (shared/identity/keys/folder.ts)
 * - `spaces/NAME/project.json`: the project in which the space's agents work (`project-spaces.ts`)
 * - `plane.json`: the saved port, auth mode and data format
 * - `data-version`: how many migrations the directory has had (launcher/migrations)
 * - `backups/`: the copies that `cotal up` has made before migrations
 * - `run/`: a second `plane.json`, which lists the running broker and daemons (`stack-record.ts`), and the token
 *   exchange files, which are secret and have mode 0600
 * - `logs/`: one size-limited log per child process of the launcher
 */
import { chmodSync, existsSync, mkdirSync, readdirSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { flushFolder } from "../core/durable-files.ts";
import { z } from "zod";
import { readIfThere, tryListFolder } from "../core/files.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../core/contract/errors.ts";
import { SPACE_TOKEN } from "../core/contract/grammar.ts";
import { parseJson } from "../core/contract/json.ts";
import { AuthMode } from "../core/contract/space-settings.ts";
import { DEV_ISSUER_FILES } from "../identity/keys/dev-issuer.ts";
import { trustPaths, writePrivate } from "../identity/keys/folder.ts";
import { sweepStaged } from "../core/keys/staged-file.ts";

export const DEFAULT_PORT = 4222;
export const DEFAULT_SPACE = "main";
export const LOOPBACK = "127.0.0.1";

type Env = Readonly<Record<string, string | undefined>>;

/** Returns `COTAL_STATE`, `$XDG_STATE_HOME/cotal` or `~/.local/state/cotal`. Empty variables count as unset. */
export function defaultState(env: Env): string {
  const configured = env["COTAL_STATE"];
  if (configured !== undefined && configured !== "") return resolve(configured);
  const base = env["XDG_STATE_HOME"];
  return base !== undefined && base !== "" ? join(base, "cotal") : join(homedir(), ".local", "state", "cotal");
}

export function launcherPaths(state: string) {
  const log = (name: string) => join(state, "logs", `${name}.log`);
  return {
    run: join(state, "run"),
    record: join(state, "run", "plane.json"),
    /** Used only off Linux (`launcher/stack/lock.ts`). */
    launcherLock: join(state, "run", "launcher.lock"),
    restoreLock: join(state, "run", "restore.lock"),
    servingPort: join(state, "run", "serving.port"),
    servingStandby: join(state, "run", "serving.standby"),
    a2aPort: join(state, "run", "a2a.port"),
    /** Lists what a space publishes over A2A (`services/delivery/publications/names-file.ts`). */
    published: (space: string) => join(state, "run", `published-${space}`),
    /** Its time is that of the space's last use (`space-use.ts`). */
    used: (space: string) => join(state, "run", `used-${space}`),
    /** Has the name of the notifier's latest connection to a space, which does not keep that awake. */
    notifierConnection: (space: string) => join(state, "spaces", space, "notifier-connection"),
    /** Exists while a space sleeps (`launcher/stack/sleep.ts`). */
    asleep: (space: string) => join(state, "spaces", space, "asleep"),
    logs: join(state, "logs"),
    log,
    /** Holds the token exchange's URL and its access secret, which changes at each start. */
    exchangeFile: (space: string) => join(state, "run", `exchange-${space}.json`),
    /** The manager's data directory, and in it the personas that `cotal team up` installs. */
    managed: (space: string) => join(state, "spaces", space, "managed"),
    installedPersonas: (space: string) => join(state, "spaces", space, "managed", "personas"),
    project: (space: string) => join(state, "spaces", space, "project.json"),
    /** The data directory of `cotal manager`. */
    remoteManager: (space: string, name: string) => join(state, "spaces", space, "remote", name),
    /** The port and auth mode chosen at the first start. */
    savedSettings: join(state, "plane.json"),
    dataVersion: join(state, "data-version"),
    backups: join(state, "backups"),
  } as const;
}

/** Entries expected in a state directory, which may be the root of a volume. */
const OWN_ENTRIES: ReadonlySet<string> = new Set([
  "run",
  "logs",
  "plane.json",
  "data-version",
  "trust",
  "spaces",
  "broker",
  "lost+found",
]);

/**
 * Creates the state directory with owner-only access. Rejects a directory that contains unrelated files, because
 * changing its mode could lock other users out.
 */
export function prepareState(state: string): void {
  const { run, logs } = launcherPaths(state);
  try {
    if (!isStateDirectory(state)) throw unrelatedFilesError(state);
    for (const directory of [state, run, logs]) {
      makeDirectory(directory);
      chmodSync(directory, 0o700);
    }
  } catch (cause) {
    if (cause instanceof CotalError) throw cause;
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot write to the state directory ${state}`, {
      outcome: Outcome.NotExecuted,
      next: "choose a directory that you own with --state DIR or COTAL_STATE",
      cause,
    });
  }
}

/**
 * Whether Cotal has initialised the directory, or all its entries are expected. A single known entry is not enough,
 * because `/`, for example, contains `run`.
 */
function isStateDirectory(state: string): boolean {
  const entries = existsSync(state) ? readdirSync(state) : [];
  const has = (name: string): boolean => entries.includes(name);
  const isInitialised = has("broker") && (has("plane.json") || has("trust")) && dirname(state) !== state;
  return isInitialised || entries.every((entry) => OWN_ENTRIES.has(entry));
}

/** Like `mkdir -p`. Node's recursive mkdir loops forever under `/proc`, which reports existing parents as missing. */
function makeDirectory(path: string): void {
  if (existsSync(path)) return;
  makeDirectory(dirname(path));
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    if (!existsSync(path)) throw error;
  }
  flushFolder(dirname(path));
}

function unrelatedFilesError(state: string): CotalError {
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot use ${state} as the state directory: it contains unrelated files`,
    "choose an empty or new directory with --state DIR or COTAL_STATE",
  );
}

export const SavedStackSettings = z.looseObject({
  v: z.literal(1),
  port: z.number().int().min(1).max(65_535),
  auth: AuthMode,
  /** The spaces of a broker in auth mode `open`. They are recorded nowhere else. */
  spaces: z.array(z.string().regex(SPACE_TOKEN)).optional(),
  /** The `DATA_FORMAT` of the version that last started here. */
  format: z.int().default(0),
});
export type SavedStackSettings = z.infer<typeof SavedStackSettings>;

/** Returns the settings saved by an earlier `cotal up`, if any. */
export function readSavedSettings(state: string): SavedStackSettings | undefined {
  const path = launcherPaths(state).savedSettings;
  const text = readIfThere(path);
  if (text === undefined) return undefined;
  const parsed = SavedStackSettings.safeParse(parseJson(text));
  if (parsed.success) return parsed.data;
  throw new CotalError(ErrorCode.FailedPrecondition, `cannot parse ${path}`, {
    next: 'restore it with the original auth mode, for example {"v":1,"port":4222,"auth":"user"}',
  });
}

export function writeSavedSettings(state: string, settings: SavedStackSettings): void {
  writePrivate(launcherPaths(state).savedSettings, JSON.stringify(settings));
}

/**
 * Removes temporary files left by a killed launcher or daemon. Call it while holding the launcher lock and before
 * starting any child.
 */
export function sweepState(state: string): void {
  const { run, savedSettings, dataVersion } = launcherPaths(state);
  sweepStaged(run, () => true);
  sweepStaged(state, (file) => [savedSettings, dataVersion].some((path) => file === basename(path)));
  const { auth } = trustPaths(state);
  for (const space of knownSpaces(state)) sweepStaged(auth(space), (file) => DEV_ISSUER_FILES.has(file));
}

/** Returns the spaces that have keys in this state directory. */
export function knownSpaces(state: string): string[] {
  return tryListFolder(trustPaths(state).spaces).filter(
    (name) => SPACE_TOKEN.test(name) && existsSync(trustPaths(state).spaceTrust(name)),
  );
}

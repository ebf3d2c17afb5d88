/**
 * Identifies processes safely despite PID reuse.
 *
 * Invariants
 * 1. A process is signalled only if its PID, start time and boot ID all match.
 * 2. A zombie counts as exited.
 * 3. Off Linux, start times come from `ps`. While it fails, a PID that is in use counts as alive and is not signalled.
 */
import { execFile, execFileSync } from "node:child_process";
import { promisify } from "node:util";
import { z } from "zod";
import { tryListFolder, tryReadFile } from "../../core/files.ts";
import { retry } from "../../core/async/retry.ts";
import { CotalError, ErrorCode, systemCode } from "../../core/contract/errors.ts";

export const ProcessIdentity = z.strictObject({
  pid: z.number().int().positive(),
  /** The start time in the system's format. Only compared for equality. */
  start: z.string().min(1),
  /** The boot ID, or empty if the system has none. */
  boot: z.string(),
});
export type ProcessIdentity = z.infer<typeof ProcessIdentity>;

const POLL_MS = 25;
/** How often a watched process is checked with `ps`, which is needed only to notice a zombie or a reused PID. */
const PS_INTERVAL_MS = 1000;
const PS_TIMEOUT_MS = 5000;
/** Fixes the time zone and language of `ps`, so that every caller gets the same text. */
const PS_FORMAT = { TZ: "UTC", LC_ALL: "C" };

export const hasProcFiles = (): boolean => process.platform === "linux";

/** Returns `undefined` if no such process is running. Throws if that cannot be determined. */
export function identify(pid: number): ProcessIdentity | undefined {
  const start = hasProcFiles() ? readStat(pid)?.start : startFromPs(pid);
  return start === undefined ? undefined : { pid, start, boot: bootId() };
}

export function ownIdentity(): ProcessIdentity {
  const own = identify(process.pid);
  if (own === undefined) throw new CotalError(ErrorCode.Internal, "cannot read this process's start time");
  return own;
}

/** Off Linux this runs `ps` and blocks, so poll with `watchProcess` instead. */
export function isAlive(identity: ProcessIdentity): boolean {
  try {
    return isSameProcess(identity);
  } catch {
    return true;
  }
}

function isSameProcess(identity: ProcessIdentity): boolean {
  const current = identify(identity.pid);
  if (current?.boot !== identity.boot) return false;
  if (current.start === identity.start) return true;
  // The first release stored start times from `ps` in local time and language, not in UTC, so try that format too.
  return !hasProcFiles() && startFromPs(identity.pid, {}) === identity.start;
}

/** Returns a version of `isAlive` that never blocks, and is cheap enough to poll. */
export function watchProcess(identity: ProcessIdentity): () => boolean {
  if (hasProcFiles()) return () => isAlive(identity);
  let isGone = identity.boot !== bootId();
  let checkAt = 0;
  const differs = async (format: NodeJS.ProcessEnv): Promise<boolean> =>
    parseStart(await runPs(startArguments(identity.pid), format)) !== identity.start;
  const check = async (): Promise<void> => {
    checkAt = Infinity;
    try {
      if ((await differs(PS_FORMAT)) && (await differs({}))) isGone = true;
    } catch {
      // Invariant 3.
    }
    checkAt = performance.now() + PS_INTERVAL_MS;
  };
  return () => {
    isGone ||= !exists(identity.pid);
    if (!isGone && performance.now() >= checkAt) void check();
    return !isGone;
  };
}

/** Returns false if the process has exited or its PID was reused. Throws if it cannot be identified or signalled. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (!isSameProcess(identity)) return false;
  try {
    process.kill(identity.pid, signal);
    return true;
  } catch (error) {
    if (systemCode(error) === "ESRCH") return false;
    throw new CotalError(ErrorCode.PermissionDenied, `process ${identity.pid} belongs to another user`, {
      next: "stop it as the user who started it",
      cause: error,
    });
  }
}

/** Waits for the process to exit. Returns false on timeout. */
export async function waitForProcessExit(identity: ProcessIdentity, timeoutMs: number): Promise<boolean> {
  const isRunning = watchProcess(identity);
  return retry({ until: Boolean, delay: POLL_MS, timeoutMs }, () => !isRunning());
}

/** Sends SIGTERM, then SIGKILL after `graceMs`. Returns whether the process exited. */
export async function terminateProcess(identity: ProcessIdentity, graceMs: number): Promise<boolean> {
  if (!signalProcess(identity, "SIGTERM")) return true;
  if (await waitForProcessExit(identity, graceMs)) return true;
  signalProcess(identity, "SIGKILL");
  return waitForProcessExit(identity, 2000);
}

/** Field positions in `/proc/<pid>/stat`, counted after the command name, which may contain spaces and parentheses. */
const FIELD = { state: 0, parent: 1, group: 2, session: 3, start: 19 };

export type ProcessStat = {
  readonly start: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
};

/** Linux only. Returns `undefined` if no such process is running. */
export function readStat(pid: number): ProcessStat | undefined {
  const stat = tryReadFile(`/proc/${pid}/stat`);
  if (stat === undefined) return undefined;
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const start = fields[FIELD.start];
  // Z is a zombie and X a dead process.
  if (start === undefined || /[ZX]/.test(fields[FIELD.state] ?? "")) return undefined;
  const read = (name: keyof typeof FIELD): number => Number(fields[FIELD[name]]);
  return { start, parent: read("parent"), group: read("group"), session: read("session") };
}

/** Whether any of the processes is running, or waiting for a CPU or the disk. */
export async function isWorking(pids: readonly number[]): Promise<boolean> {
  if (!hasProcFiles()) return /^\s*[RDU]/m.test(await runPs(["-o", "stat=", "-p", pids.join()]).catch(() => ""));
  return pids.some((pid) =>
    tryListFolder(`/proc/${pid}/task`).some((thread) =>
      /\) [RD] [^)]*$/.test(tryReadFile(`/proc/${pid}/task/${thread}/stat`) ?? ""),
    ),
  );
}

function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

const startArguments = (pid: number): string[] => ["-o", "stat=", "-o", "lstart=", "-p", String(pid)];
const psOptions = (format: NodeJS.ProcessEnv) =>
  ({ encoding: "utf8", env: { ...process.env, ...format }, timeout: PS_TIMEOUT_MS, maxBuffer: Infinity }) as const;

export async function runPs(args: readonly string[], format: NodeJS.ProcessEnv = PS_FORMAT): Promise<string> {
  return (await promisify(execFile)("ps", args, psOptions(format))).stdout;
}

/** Returns `undefined` for a zombie. */
function parseStart(output: string): string | undefined {
  const [, state, start] = /^(\S+) +(.*\d:\d\d.*)$/.exec(output.trim()) ?? [];
  if (state === undefined) throw new Error("ps printed no start time");
  return state.startsWith("Z") ? undefined : start;
}

/** Reads a start time with `ps`. Returns `undefined` if no such process is running. */
export function startFromPs(pid: number, format: NodeJS.ProcessEnv = PS_FORMAT): string | undefined {
  if (pid <= 0 || !exists(pid)) return undefined;
  try {
    return parseStart(execFileSync("ps", startArguments(pid), { ...psOptions(format), stdio: "pipe" }));
  } catch (cause) {
    // `ps` also fails if the process has just exited.
    if (!exists(pid)) return undefined;
    throw new CotalError(ErrorCode.Unavailable, `cannot identify process ${pid}, because ps failed`, {
      next: "check that ps is on PATH and works, then retry",
      cause,
    });
  }
}

let boot: string | undefined;

export function bootId(): string {
  return (boot ??= tryReadFile("/proc/sys/kernel/random/boot_id")?.trim() ?? "");
}

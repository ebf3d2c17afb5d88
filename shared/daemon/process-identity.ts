/**
 * Identifies processes safely despite PID reuse.
 *
 * Invariants
 * 1. A process is signalled only if its PID, start time and boot ID all match.
 * 2. On Linux, a zombie counts as exited.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import { CotalError, ErrorCode } from "../protocol/base/errors.ts";

export const ProcessIdentity = z.strictObject({
  pid: z.number().int().positive(),
  /** The start time in the system's format. Only compared for equality. */
  start: z.string().min(1),
  /** The boot ID, or empty if the system has none. */
  boot: z.string(),
});
export type ProcessIdentity = z.infer<typeof ProcessIdentity>;

/** Returns `undefined` if no such process is running. */
export function identify(pid: number): ProcessIdentity | undefined {
  const start = readStartTime(pid);
  return start === undefined ? undefined : { pid, start, boot: bootId() };
}

export function ownIdentity(): ProcessIdentity {
  const own = identify(process.pid);
  if (own === undefined) throw new CotalError(ErrorCode.Internal, "cannot read this process's start time");
  return own;
}

export function isAlive(identity: ProcessIdentity): boolean {
  const current = identify(identity.pid);
  if (current?.boot !== identity.boot) return false;
  if (current.start === identity.start) return true;
  // The first release stored start times from `ps` in local time and language, not in UTC, so try that format too.
  return process.platform !== "linux" && startFromPs(identity.pid, {}) === identity.start;
}

/** Returns false if the process has exited or its PID was reused. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (!isAlive(identity)) return false;
  try {
    process.kill(identity.pid, signal);
    return true;
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ESRCH") return false;
    throw new CotalError(ErrorCode.PermissionDenied, `process ${identity.pid} belongs to another user`, {
      next: "stop it as the user who started it",
      cause: error,
    });
  }
}

/** Waits for the process to exit. Returns false on timeout. */
export async function waitForProcessExit(identity: ProcessIdentity, timeoutMs: number): Promise<boolean> {
  const deadline = performance.now() + timeoutMs;
  while (isAlive(identity)) {
    if (performance.now() >= deadline) return false;
    await sleep(25);
  }
  return true;
}

/** Sends SIGTERM, then SIGKILL after `graceMs`. Returns whether the process exited. */
export async function terminateProcess(identity: ProcessIdentity, graceMs: number): Promise<boolean> {
  if (!signalProcess(identity, "SIGTERM")) return true;
  if (await waitForProcessExit(identity, graceMs)) return true;
  signalProcess(identity, "SIGKILL");
  return waitForProcessExit(identity, 2000);
}

/** Field positions in `/proc/<pid>/stat`, counted after the command name, which may contain spaces and parentheses. */
const STATE_FIELD = 0;
const START_FIELD = 19;

function readStartTime(pid: number): string | undefined {
  if (process.platform !== "linux") return startFromPs(pid);
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch {
    return undefined;
  }
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const state = fields[STATE_FIELD];
  // Z is a zombie and X a dead process.
  return state === "Z" || state === "X" ? undefined : fields[START_FIELD];
}

/** Reads a start time with `ps`. `format` fixes the time zone and language, so that every caller gets the same text. */
export function startFromPs(pid: number, format: NodeJS.ProcessEnv = { TZ: "UTC", LC_ALL: "C" }): string | undefined {
  try {
    const env = { ...process.env, ...format };
    const text = execFileSync("ps", ["-o", "lstart=", "-p", String(pid)], { encoding: "utf8", env }).trim();
    return text === "" ? undefined : text;
  } catch {
    return undefined;
  }
}

let boot: string | undefined;

function bootId(): string {
  if (boot === undefined) {
    try {
      boot = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
    } catch {
      boot = "";
    }
  }
  return boot;
}

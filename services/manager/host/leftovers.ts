/** Removes the processes and files that a Linux user has left behind, even if it resists. This needs root. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { pause } from "../../../shared/core/async/wait.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { tryListFolder, tryReadFile, unlessFailing } from "../../../shared/core/files.ts";

const KILL_MS = 30_000;
const KILL_ATTEMPTS = 20;
const KILL_PAUSE_MS = 50;
/** Lines of `/proc/PID/status`. The first number of each is the real id. */
const REAL_IDS = /^Uid:\t(?<uid>\d+).*\nGid:\t(?<gid>\d+)/m;
const ZOMBIE = /^State:\tZ/m;
const PID = /^\d+$/;

const run = promisify(execFile);

/** Kills the processes that `/proc` shows with this user or group. Returns whether any was still running. */
export function killListed(kind: "uid" | "gid", id: number): boolean {
  let wasRunning = false;
  for (const pid of tryListFolder("/proc").filter((name) => PID.test(name))) {
    const status = tryReadFile(`/proc/${pid}/status`) ?? "";
    if (Number(REAL_IDS.exec(status)?.groups?.[kind]) !== id) continue;
    unlessFailing(() => process.kill(Number(pid), "SIGKILL"));
    wasRunning ||= !ZOMBIE.test(status);
  }
  return wasRunning;
}

/**
 * Throws unless all of a user's processes are gone. A process can avoid `killListed` by forking quickly, and can kill the
 * shell that runs `kill -1` as its user, so both must succeed.
 */
export async function killUser(uid: number): Promise<void> {
  const asUser = { uid, gid: uid, env: {}, cwd: "/", timeout: KILL_MS, killSignal: "SIGKILL" } as const;
  for (let attempt = 1; attempt <= KILL_ATTEMPTS; attempt += 1) {
    const wasRunning = killListed("uid", uid);
    const killed = await run("/bin/sh", ["-c", "kill -KILL -1 || true"], asUser).catch(() => undefined);
    if (killed !== undefined && !wasRunning) return;
    await pause(attempt * KILL_PAUSE_MS, undefined);
  }
  throw new CotalError(ErrorCode.Unavailable, `the processes of user ${uid} did not end`, {
    next: "restart the manager's container",
  });
}

/** Unlike Node's `rm`, this is safe if a directory is replaced by a link meanwhile. */
export async function removeTree(path: string): Promise<void> {
  try {
    await run("rm", ["-rf", "--", path]);
  } catch {
    // Without the capability FOWNER, root can empty a sticky directory only if it owns that.
    await run("find", [path, "-type", "d", "-perm", "-1000", "-execdir", "chown", "-h", "0", "{}", "+"]);
    await run("rm", ["-rf", "--", path]);
  }
}

/**
 * The owners and modes that keep tasks apart. This runs as root.
 *
 * Invariants
 * 1. A clone's directory belongs to root, and only its group can enter it. So no task can open it to others, rename it or
 *    replace it, whatever the modes of the files inside.
 * 2. Nothing in the workspace is writable by everyone when a clone is created.
 * 3. Owners and modes change only through a descriptor that was opened without following any link. See `change-ownership.ts`.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Stats, constants, lstatSync } from "node:fs";
import { resolve } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { upwards } from "../../setup/files.ts";
import { systemCode } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import { CLONE_IDS, WORKSPACE_ID, WORKSPACE_UIDS, isInRange } from "../../../services/manager/user-ids.ts";
import { splitFields } from "../processes/git-output.ts";
import { type Ownership, cannotIsolate, changeOwnership } from "./change-ownership.ts";

const FILES_PER_TICK = 500;
const SKIP_CLONES = ["-uid", "0", "-gid", `+${CLONE_IDS.first - 1}`, "-gid", `-${CLONE_IDS.last + 1}`, "-prune", "-o"];

/** Returns the id of the clone that contains a path. It looks from the outside in, because a task can make links inside. */
export function cloneIdOf(path: string): number | undefined {
  for (const directory of upwards(resolve(path)).toReversed()) {
    const stats = unlessFailing(() => lstatSync(directory));
    if (stats?.uid === 0 && isInRange(CLONE_IDS, stats.gid)) return stats.gid;
  }
  return undefined;
}

export function restrictToClone(directory: string, id: number): void {
  changeOwnership(Buffer.from(directory), () => ({ uid: 0, gid: id, mode: 0o770 }));
}

/** Leaves to the workspace's group what everyone could write below a directory. */
export function closeToTasks(directory: string): Promise<void> {
  return changeAll(directory, [...SKIP_CLONES, "-perm", "-o+w"], ({ uid, mode }) => {
    const othersAsGroup = (mode & constants.S_IRWXO) << 3;
    return { uid, gid: WORKSPACE_ID, mode: (mode | othersAsGroup) & ~constants.S_IWOTH };
  });
}

/** Gives a clone what agents and Git wrote in a directory. A file with several names may also be the workspace's. */
export function giveToClone(directory: string, id: number): Promise<void> {
  return changeAll(directory, ["-mindepth", "1"], (stats) => {
    const isForeign = stats.uid < WORKSPACE_UIDS.first && stats.gid !== WORKSPACE_ID;
    if (isForeign || (stats.isFile() && stats.nlink > 1)) return stats;
    const ownerAsGroup = (stats.mode & constants.S_IRWXU) >> 3;
    return { uid: id, gid: id, mode: stats.mode | ownerAsGroup };
  });
}

/** Changes the files and directories that `find` selects. Paths are handled as Latin-1, which preserves every byte. */
async function changeAll(root: string, selection: string[], wanted: (stats: Stats) => Ownership): Promise<void> {
  const args = [root, "-ignore_readdir_race", ...selection, "-type", "f,d", "-print0"];
  const find = spawn("find", args, { stdio: ["ignore", "pipe", "pipe"], env: { PATH: process.env["PATH"] } });
  const [listing, errors] = await Promise.all([buffer(find.stdout), text(find.stderr), once(find, "close")]);
  // Despite its option, `find` reports a directory that is deleted while it runs.
  const failure = errors.split("\n").find((line) => line !== "" && !line.endsWith("No such file or directory"));
  if (failure !== undefined || find.exitCode === null)
    throw cannotIsolate(keepStart(failure ?? "find was killed", 500), "fix the cause and repeat the step");

  for (const [index, path] of splitFields(listing.toString("latin1")).entries()) {
    if (index % FILES_PER_TICK === 0) await setImmediate();
    try {
      changeOwnership(Buffer.from(path, "latin1"), wanted);
    } catch (thrown) {
      // Nobody can write what is gone, or is mounted read-only.
      if (systemCode(thrown) !== "ENOENT" && systemCode(thrown) !== "EROFS") throw thrown;
    }
  }
}

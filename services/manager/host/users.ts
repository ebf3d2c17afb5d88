/**
 * Gives each agent and command its own Linux user id and home directory, and each task's clone its own group. The manager
 * must run as root.
 *
 * `HOMES` is the setting `COTAL_MANAGER_HOMES`. A `SLOT` is one of `WORKSPACE_UIDS`. Its user has that id, or in a clone
 * the corresponding one of `TASK_UIDS`.
 *
 * - `HOMES/SLOT`: the home directory
 * - `HOMES/SLOT.agent`: a link to the agent's directory (`agents/ID` in the manager's data directory). Creating it
 *   reserves the slot, for all spaces of the manager.
 * - `HOMES/ID.clone`: a link to a clone, which reserves one of `CLONE_IDS` for as long as that exists
 *
 * Invariant: an id is reused only after all its processes have been killed and its home directory has been removed.
 */
import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  symlinkSync,
  unlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import type { OsUser } from "../runner/control/protocol.ts";
import { killListed, killUser, removeTree } from "./leftovers.ts";
import { type IdRange, TASK_UIDS, WORKSPACE_ID, WORKSPACE_UIDS, idsOf } from "../user-ids.ts";
import { removeTemporaryFiles, setTemporaryFilesAside } from "./temporary-files.ts";

const SLOTS = idsOf(WORKSPACE_UIDS);
/** Others may open a path that they know, but not list the directory. */
const ENTER_ONLY = 0o711;

export type AgentUsers = {
  /** Returns the same user for an agent's directory until it is released. With `cloneId`, it can write only that clone. */
  readonly acquire: (directory: string, cloneId: number | undefined) => OsUser;
  readonly release: (directory: string) => Promise<void>;
  /** How many more users can be acquired, in all spaces of the manager together. */
  readonly countFree: () => number;
  /** Reserves an id for a directory that exists. */
  readonly acquireCloneId: (path: string, ids: IdRange) => number;
  /** Kills the clone's processes, and deletes these directories of it. */
  readonly releaseCloneId: (id: number, directories: readonly string[]) => Promise<void>;
};

const linkName = (slot: number): string => `${slot}.agent`;
const cloneLinkName = (id: number): string => `${id}.clone`;
const taskUidOf = (slot: number): number => slot - WORKSPACE_UIDS.first + TASK_UIDS.first;
const ownerOf = (path: string): number | undefined => lstatSync(path, { throwIfNoEntry: false })?.uid;

export function agentUsers(homes: string): AgentUsers {
  if (process.getuid?.() !== 0) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      "cannot give agents their own user ids: the manager is not running as root",
      "run its container as root, or unset COTAL_MANAGER_HOMES",
    );
  }
  // Drop root's supplementary groups, which a program in a pseudo-terminal would inherit.
  process.setgroups?.([]);
  mkdirSync(homes, { recursive: true, mode: ENTER_ONLY });
  return {
    acquire: (directory, cloneId) => {
      const slot = findSlot(homes, directory) ?? reserveSlot(homes, directory);
      const uid = cloneId === undefined ? slot : taskUidOf(slot);
      const home = join(homes, String(slot));
      mkdirSync(home, { recursive: true, mode: 0o700 });
      if (uid !== slot) takeOverHome(home, slot, uid);
      chownSync(home, uid, uid);
      for (const parent of [dirname(directory), dirname(dirname(directory))]) chmodSync(parent, ENTER_ONLY);
      return { uid, gid: cloneId ?? WORKSPACE_ID, home };
    },
    release: async (directory) => {
      const slot = findSlot(homes, directory);
      if (slot === undefined) return;
      const home = join(homes, String(slot));
      const uid = ownerOf(home) === taskUidOf(slot) ? taskUidOf(slot) : slot;
      // This also reaches the user's processes that left the agent's process group.
      await killUser(uid);
      if (uid !== slot) await setTemporaryFilesAside(uid);
      await removeTree(home);
      unlinkSync(join(homes, linkName(slot)));
    },
    countFree: () => freeUserSlots(homes).length,
    acquireCloneId: (path, ids) => reserveCloneId(homes, path, ids),
    releaseCloneId: async (id, directories) => {
      killListed("gid", id);
      await killUser(id);
      await removeTemporaryFiles(id);
      for (const directory of directories) await removeTree(directory);
      // Another clone may have the id by now.
      const link = join(homes, cloneLinkName(id));
      if (!existsSync(link)) unlessFailing(() => unlinkSync(link));
    },
  };
}

/**
 * An agent's home belongs to the slot's own id if it started before its worktree became a clone, as after a change of
 * `COTAL_MANAGER_ISOLATION`. `chown` changes the directory itself last, so this is safe to repeat.
 */
function takeOverHome(home: string, slot: number, uid: number): void {
  if (ownerOf(home) === slot) execFileSync("chown", ["-hR", `--from=${slot}`, String(uid), home]);
}

function findSlot(homes: string, directory: string): number | undefined {
  const names = new Set(readdirSync(homes));
  return SLOTS.find((slot) => names.has(linkName(slot)) && readlinkSync(join(homes, linkName(slot))) === directory);
}

export function freeUserSlots(homes: string): number[] {
  const names = new Set(readdirSync(homes));
  return SLOTS.filter((slot) => !names.has(linkName(slot)) && !names.has(String(slot)));
}

function reserveSlot(homes: string, directory: string): number {
  const [slot] = freeUserSlots(homes);
  if (slot === undefined) {
    const message = `all ${SLOTS.length} user ids for agents are in use`;
    throw notExecuted(ErrorCode.ResourceExhausted, message, "despawn an agent, or add a manager");
  }
  symlinkSync(directory, join(homes, linkName(slot)));
  return slot;
}

function reserveCloneId(homes: string, path: string, ids: IdRange): number {
  const links = new Set(readdirSync(homes).filter((name) => existsSync(join(homes, name))));
  const free = idsOf(ids).filter((id) => !links.has(cloneLinkName(id)));
  const id = free.length === 0 ? undefined : free[randomInt(free.length)];
  if (id === undefined) {
    const next = "remove the worktrees that you no longer need with cotal run worktree remove";
    throw notExecuted(ErrorCode.ResourceExhausted, "all group ids for worktrees are in use", next);
  }
  unlessFailing(() => unlinkSync(join(homes, cloneLinkName(id))));
  symlinkSync(path, join(homes, cloneLinkName(id)));
  return id;
}

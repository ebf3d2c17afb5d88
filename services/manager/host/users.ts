/**
 * Gives each agent its own Linux user id and home directory. The manager must run as root.
 *
 * `HOMES` is the setting `COTAL_MANAGER_HOMES`, and `UID` is a Linux user id, not a lifecycle UID.
 *
 * - `HOMES/UID`: the home directory
 * - `HOMES/UID.agent`: a link to the agent's directory (`agents/ID` in the manager's data directory). Creating it
 *   reserves the id, for all spaces of the manager.
 *
 * Invariant: an id is reused only after all its processes have been killed and its home directory has been removed.
 */
import { execFile } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, readdirSync, readlinkSync, symlinkSync, unlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { OsUser } from "../runner/control/protocol.ts";

/** The Dockerfile lists the same ids in /etc/passwd. */
const UIDS = Array.from({ length: 1000 }, (_, index) => 20_000 + index);
/** Others may open a path that they know, but not list the directory. */
const ENTER_ONLY = 0o711;
const KILL_MS = 30_000;

export type AgentUsers = {
  /** Returns the same user for an agent's directory until it is released. */
  readonly acquire: (directory: string) => OsUser;
  readonly release: (directory: string) => Promise<void>;
};

const run = promisify(execFile);
const linkName = (uid: number): string => `${uid}.agent`;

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
    acquire: (directory) => {
      const uid = findUid(homes, directory) ?? reserveUid(homes, directory);
      const home = join(homes, String(uid));
      mkdirSync(home, { recursive: true, mode: 0o700 });
      chownSync(home, uid, uid);
      for (const parent of [dirname(directory), dirname(dirname(directory))]) chmodSync(parent, ENTER_ONLY);
      return { uid, gid: uid, home };
    },
    release: async (directory) => {
      const uid = findUid(homes, directory);
      if (uid === undefined) return;
      // This also reaches the user's processes that left the agent's process group.
      const asUser = { uid, gid: uid, env: {}, cwd: "/", timeout: KILL_MS, killSignal: "SIGKILL" } as const;
      await run("/bin/sh", ["-c", "kill -KILL -1 || true"], asUser);
      // Unlike Node's `rm`, this is safe if a directory is replaced by a link meanwhile.
      await run("rm", ["-rf", join(homes, String(uid))]);
      unlinkSync(join(homes, linkName(uid)));
    },
  };
}

function findUid(homes: string, directory: string): number | undefined {
  const names = new Set(readdirSync(homes));
  return UIDS.find((uid) => names.has(linkName(uid)) && readlinkSync(join(homes, linkName(uid))) === directory);
}

function reserveUid(homes: string, directory: string): number {
  const names = new Set(readdirSync(homes));
  const uid = UIDS.find((candidate) => !names.has(linkName(candidate)) && !names.has(String(candidate)));
  if (uid === undefined) {
    const message = `all ${UIDS.length} user ids for agents are in use`;
    throw notExecuted(ErrorCode.ResourceExhausted, message, "despawn an agent, or add a manager");
  }
  symlinkSync(directory, join(homes, linkName(uid)));
  return uid;
}

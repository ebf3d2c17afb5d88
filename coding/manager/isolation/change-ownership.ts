/** Changes one file's owner and mode, through a descriptor that was opened without following any link. This runs as root. */
import {
  type Stats,
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  mkdirSync,
  openSync,
  readlinkSync,
} from "node:fs";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { WORKSPACE_ID } from "../../../services/manager/user-ids.ts";

export type Ownership = Pick<Stats, "uid" | "gid" | "mode">;

/** With the sticky bit, but without setuid and setgid. */
const PERMISSION_BITS = 0o1777;
const OPEN_ITSELF = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

export const cannotIsolate = (problem: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot isolate the task: ${problem}`, next);

/** Makes a directory in which the workspace's group can create entries, but cannot move those of root. */
export function createSharedFolder(path: string): void {
  mkdirSync(path, { recursive: true });
  changeOwnership(Buffer.from(path), () => ({ uid: 0, gid: WORKSPACE_ID, mode: 0o1775 }));
}

const isSame = (a: Ownership, b: Ownership): boolean =>
  a.uid === b.uid && a.gid === b.gid && (a.mode & PERMISSION_BITS) === (b.mode & PERMISSION_BITS);

export function changeOwnership(path: Buffer, wanted: (stats: Stats) => Ownership): void {
  const file = openSync(path, OPEN_ITSELF);
  try {
    if (!readlinkSync(`/proc/self/fd/${file}`, "buffer").equals(path))
      throw cannotIsolate(`${path.toString()} is reached through a link`, "remove the link, and repeat the step");
    const before = fstatSync(file);
    const { uid, gid, mode } = wanted(before);
    if (isSame(before, { uid, gid, mode })) return;
    // Without the capability FOWNER, root can change the mode only of its own files.
    fchownSync(file, 0, gid);
    fchmodSync(file, mode & PERMISSION_BITS);
    fchownSync(file, uid, gid);
    if (!isSame(fstatSync(file), { uid, gid, mode }))
      throw cannotIsolate(`the file system of ${path.toString()} ignores owners or modes`, "use a Docker volume");
  } finally {
    closeSync(file);
  }
}

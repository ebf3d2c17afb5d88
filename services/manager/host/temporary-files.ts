/**
 * What a task leaves in the directories that every user can write. Between its commands, those files are set aside where only
 * root can reach them. So its tests find what its setup wrote, while other tasks neither see them nor find their names taken.
 * They do not outlast the manager's process.
 */
import { execFile } from "node:child_process";
import { type Stats, lstatSync, mkdtempSync, renameSync, rmdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { tryListFolder } from "../../../shared/core/files.ts";
import type { OsUser } from "../runner/control/protocol.ts";
import { removeTree } from "./leftovers.ts";

const SHARED_DIRECTORIES = ["/tmp", "/dev/shm"];
/** Its entries cannot be moved. */
const MESSAGE_QUEUES = "/dev/mqueue";

/** `uid` owns it, and `gid` is the id of its clone. */
type Aside = Pick<Stats, "uid" | "gid"> & { readonly path: string; readonly movedTo: string };

const run = promisify(execFile);
const aside = new Set<Aside>();
const statsOf = (path: string): Stats | undefined => lstatSync(path, { throwIfNoEntry: false });

const entriesOf = (uid: number, directories: readonly string[]): string[] =>
  directories
    .flatMap((directory) => tryListFolder(directory).map((name) => join(directory, name)))
    .filter((path) => statsOf(path)?.uid === uid);

/** Call it once the user has no processes. */
export async function setTemporaryFilesAside(uid: number): Promise<void> {
  for (const path of entriesOf(uid, SHARED_DIRECTORIES)) {
    const movedTo = join(mkdtempSync(join(dirname(path), "cotal-aside-")), "entry");
    renameSync(path, movedTo);
    aside.add({ path, movedTo, uid, gid: lstatSync(movedTo).gid });
  }
  for (const path of entriesOf(uid, [MESSAGE_QUEUES])) await removeTree(path);
}

/** Gives a command the files of its clone, the newest first. One whose name is taken stays aside. */
export async function restoreTemporaryFiles({ uid, gid }: OsUser): Promise<void> {
  for (const entry of [...aside].toReversed()) {
    if (entry.gid !== gid || !aside.delete(entry)) continue;
    if (entry.uid !== uid) await run("chown", ["-hR", `--from=${entry.uid}`, String(uid), entry.movedTo]);
    if (statsOf(entry.path) === undefined) {
      renameSync(entry.movedTo, entry.path);
      rmdirSync(dirname(entry.movedTo));
    } else aside.add({ ...entry, uid });
  }
}

export async function removeTemporaryFiles(cloneId: number): Promise<void> {
  for (const path of entriesOf(cloneId, [...SHARED_DIRECTORIES, MESSAGE_QUEUES])) await removeTree(path);
  for (const entry of aside) if (entry.gid === cloneId && aside.delete(entry)) await removeTree(dirname(entry.movedTo));
}

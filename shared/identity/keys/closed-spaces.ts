/**
 * Tells running daemons not to serve a space that they would otherwise discover: one that sleeps, waits for its turn at
 * start-up or is being removed. Like an added space, it is marked by a file in each of its key folders.
 */
import { existsSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { flushFolder } from "../../core/durable-files.ts";
import { unlessFailing } from "../../core/files.ts";
import { keyFolder } from "./daemon-folder.ts";
import { DAEMON_NAMES, type DaemonName } from "./daemons.ts";
import { trustPaths } from "./folder.ts";

const CLOSED_FILE = "closed";

/** `keys` is the pattern of the daemon's key folders. A removed space has no folder, and counts as closed. */
export function isClosed(daemon: DaemonName, keys: string, space: string): boolean {
  const { path } = keyFolder(daemon, keys, space);
  return existsSync(join(path, CLOSED_FILE)) || !existsSync(path);
}

export function markClosed(state: string, space: string): void {
  changeKeyFolders(state, space, (file) => writeFileSync(file, "", { mode: 0o600 }));
}

export function unmarkClosed(state: string, space: string): void {
  changeKeyFolders(state, space, (file) => rmSync(file, { force: true }));
}

function changeKeyFolders(state: string, space: string, change: (file: string) => void): void {
  const paths = trustPaths(state);
  const folders = DAEMON_NAMES.map((daemon) => paths.keys(daemon, space)).filter((folder) => existsSync(folder));
  for (const folder of folders) {
    change(join(folder, CLOSED_FILE));
    flushFolder(folder);
  }
  // A daemon watches only the folder that lists the spaces. A new time on its entry makes the daemon scan at once.
  const now = new Date();
  for (const folder of [...folders, paths.space(space)]) unlessFailing(() => utimesSync(folder, now, now));
}

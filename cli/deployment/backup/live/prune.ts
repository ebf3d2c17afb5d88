/** Deletes the older backups of `deploy/backup --keep`. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { MANIFEST } from "./archives.ts";

/** The end of a name such as `cotal-scheduled-20270101T031700Z`. */
const TIME = /\d{8}T\d{6}Z$/;

/**
 * Keeps `keep` complete backups, always including `newest`, and returns the names that it has deleted. It touches only
 * directories whose name differs from `newest` in nothing but the time.
 */
export function pruneBackups(parent: string, newest: string, keep: number): string[] {
  const isEarlierBackup = (name: string): boolean =>
    name !== newest && TIME.test(name) && name.replace(TIME, "") === newest.replace(TIME, "");
  const folders = readdirSync(parent, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  const earlier = folders.map(({ name }) => name).filter(isEarlierBackup);
  const complete = earlier.filter((name) => existsSync(join(parent, name, MANIFEST)));
  const kept = complete.toSorted((a, b) => b.localeCompare(a)).slice(0, keep - 1);
  const deleted = earlier.filter((name) => !kept.includes(name));
  for (const name of deleted) {
    // A partly deleted backup must not count as complete.
    rmSync(join(parent, name, MANIFEST), { force: true });
    rmSync(join(parent, name), { recursive: true });
  }
  return deleted;
}

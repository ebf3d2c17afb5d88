/**
 * Changes to files that survive a power cut. Flushing a file stores only its content. Its name is stored when its folder
 * is flushed, and so is a rename or a removal.
 */
import { closeSync, fsyncSync, mkdirSync, openSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { systemCode } from "./contract/errors.ts";

/** Windows and some network file systems cannot flush a folder, and nobody can flush one that they may not list. */
const CANNOT_FLUSH_FOLDER: ReadonlySet<string | undefined> = new Set(["EPERM", "EINVAL", "ENOTSUP", "EACCES"]);

export function flushFile(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

export function flushFolder(path: string): void {
  try {
    flushFile(path);
  } catch (error) {
    if (!CANNOT_FLUSH_FOLDER.has(systemCode(error))) throw error;
  }
}

/** Flushes a folder and everything in it. It follows no symbolic link. */
export function flushTree(folder: string): void {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    if (entry.isDirectory()) flushTree(join(folder, entry.name));
    else if (entry.isFile()) flushFile(join(folder, entry.name));
  }
  flushFolder(folder);
}

/** Creates a folder and its missing parents. */
export function makeFolderDurably(path: string, mode = 0o700): void {
  const first = mkdirSync(resolve(path), { recursive: true, mode });
  if (first === undefined) return;
  for (let created = resolve(path); created.length >= first.length; created = dirname(created))
    flushFolder(dirname(created));
}

/** Renames within one folder. The content must have been flushed. */
export function renameDurably(from: string, to: string): void {
  renameSync(from, to);
  flushFolder(dirname(to));
}

/** Removes a file or a folder, if it exists. Its parent must exist. */
export function removeDurably(path: string): void {
  rmSync(path, { recursive: true, force: true });
  flushFolder(dirname(path));
}

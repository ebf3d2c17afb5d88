/**
 * Creates, finalizes and verifies a backup directory.
 *
 * The manifest is written last, by an atomic rename. A crash therefore leaves a directory that readers reject as
 * incomplete.
 */
import { readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { flushFolder, makeFolderDurably } from "../../shared/core/durable-files.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import {
  DEV_PERSON,
  MANIFEST,
  type Manifest,
  OWNER_SECRET,
  damagedBackup,
  parseManifest,
} from "../../shared/backup/format.ts";
import { verifyFile } from "../../shared/backup/lines.ts";

/** Creates the directory. Throws if it exists and is not empty. */
export function beginFolder(folder: string): void {
  makeFolderDurably(folder);
  const entries = readdirSync(folder);
  if (entries.length === 0) return;
  const reason = entries.includes(MANIFEST) ? "already contains a backup" : "is not empty";
  throw new CotalError(ErrorCode.AlreadyExists, `${folder} ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "choose a new directory; a backup without backup.json is incomplete and can be removed",
  });
}

/** Removes the files of a failed backup. */
export function discardFolder(folder: string): void {
  for (const name of readdirSync(folder)) {
    if (name === OWNER_SECRET || name === DEV_PERSON || name.endsWith(".jsonl"))
      rmSync(join(folder, name), { force: true });
  }
}

/** Completes the backup by writing its manifest. */
export function sealFolder(folder: string, manifest: Manifest): void {
  flushFolder(folder);
  writePrivate(join(folder, MANIFEST), JSON.stringify(manifest, undefined, 2));
}

/** Reads the manifest without verifying the other files. */
export function readManifest(folder: string): Manifest {
  let text: string;
  try {
    text = readFileSync(join(folder, MANIFEST), "utf8");
  } catch {
    throw damagedBackup(`${folder} has no ${MANIFEST}, so it is not a complete backup`);
  }
  return parseManifest(text);
}

/** Reads the manifest and verifies every file's digest. */
export async function verifyFolder(folder: string): Promise<Manifest> {
  const manifest = readManifest(folder);
  for (const file of manifest.files) await verifyFile(folder, file);
  return manifest;
}

/** The archives of a deployment's backup, and the record of the newest backup. */
import { createHash } from "node:crypto";
import { chmodSync, createReadStream, existsSync, renameSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";

export const MANIFEST = "deployment.json";
/** The volume `backup-status`, which `launcher/container/status.ts` reads. */
const STATUS_FOLDER = "/status";

export async function digestOf(path: string): Promise<string> {
  const hash = createHash("sha256");
  await pipeline(createReadStream(path), hash);
  return hash.digest("hex");
}

export async function flush(path: string): Promise<void> {
  const handle = await open(path);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

export function replaceFile(path: string, text: string, mode: number): void {
  writeFileSync(`${path}.new`, text, { flush: true });
  chmodSync(`${path}.new`, mode);
  renameSync(`${path}.new`, path);
}

/** Without the volume, nothing is recorded, and monitoring reports that there is no backup. */
export function recordBackup(takenAt: string, folder = STATUS_FOLDER): void {
  if (existsSync(folder)) replaceFile(join(folder, "newest"), takenAt, 0o644);
}

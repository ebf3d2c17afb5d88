/** Shares the result of expensive preparation between test files. */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";

/** Has `fill` create the contents unless `directory` exists. Workers may race: a directory appears only when complete. */
export async function ensureDirectory(directory: string, fill: (staged: string) => Promise<void>): Promise<void> {
  if (existsSync(directory)) return;
  mkdirSync(dirname(directory), { recursive: true });
  const staged = mkdtempSync(`${directory}.`);
  try {
    await fill(staged);
    renameSync(staged, directory);
  } catch (error) {
    // Another worker may have been first.
    if (!existsSync(directory)) throw error;
  } finally {
    rmSync(staged, { recursive: true, force: true });
  }
}

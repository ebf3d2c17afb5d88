/** Notices changes to what a worktree's preparation installed or copied. Git does not track those files. */
import { type Hash, createHash, randomUUID } from "node:crypto";
import { lstatSync, readdirSync } from "node:fs";
import { basename, resolve } from "node:path";
import { setImmediate } from "node:timers/promises";
import { isWithin } from "../../../shared/core/paths.ts";
import type { Copy } from "../processes/sandboxes.ts";

/** What tools write whenever they run, such as `.cache` and `app.tsbuildinfo`. */
const CACHE = /^(?:\.cache|\.tmp|\.vite.*|__pycache__|.*\.tsbuildinfo)$/;
const FILES_PER_TICK = 1000;

/** Returns a digest of the names, sizes and times of the files in each installed entry. */
export async function digestInstalled({ path, copied = [], variables = {} }: Copy): Promise<Record<string, string>> {
  const roots = new Map(copied.map((entry) => [entry, resolve(path, entry)]));
  const environment = variables["VIRTUAL_ENV"];
  if (environment !== undefined && ![...roots.values()].some((root) => isWithin(root, environment)))
    roots.set("the virtual environment", environment);
  const digests = new Map<string, string>();
  for (const [entry, root] of roots) digests.set(entry, await digestTree(root));
  return Object.fromEntries(digests);
}

/** Returns the entries in which a file was added, edited or deleted since `installed` was recorded. */
export async function editedEntries(checkout: Copy): Promise<string[]> {
  const digests = await digestInstalled(checkout);
  return Object.keys(digests).filter((entry) => digests[entry] !== checkout.installed?.[entry]);
}

/** Paths are handled as Latin-1, which preserves every byte. */
async function digestTree(root: string): Promise<string> {
  const hash = createHash("sha256");
  const paths = [Buffer.from(root).toString("latin1")];
  for (const [index, path] of paths.entries()) {
    if (index % FILES_PER_TICK === 0) await setImmediate();
    if (!CACHE.test(basename(path))) for (const name of visit(hash, path)) paths.push(`${path}/${name}`);
  }
  return hash.digest("hex").slice(0, 32);
}

/** Adds a file to the hash, or returns the names in a directory. */
function visit(hash: Hash, path: string): string[] {
  const bytes = Buffer.from(path, "latin1");
  try {
    const stats = lstatSync(bytes, { throwIfNoEntry: false });
    if (stats === undefined) return [];
    if (stats.isDirectory()) return readdirSync(bytes, "latin1").toSorted();
    // An edit can keep `mtime` but not `ctime`. A new hard link to a package manager's store also changes `ctime`.
    hash.update(`${path}\0${stats.size} ${stats.mtimeMs} ${stats.nlink === 1 ? stats.ctimeMs : stats.ino}\0`);
  } catch {
    // What cannot be read counts as edited.
    hash.update(randomUUID());
  }
  return [];
}

/**
 * Runs CommonJS bundles with V8's code cache, which avoids parsing and compiling at each start. Unlike Node's own
 * compile cache, it includes the functions that were compiled on their first call.
 *
 * Invariants
 * 1. The cache is executable code, so it is stored beside the bundle. A read-only installation runs without one.
 * 2. V8 compares only the length of the source, so the cache's name includes the bundle's content hash.
 * 3. V8 may crash on a truncated cache, so the file is flushed and then renamed into place.
 */
import type * as FileSystem from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { Script } from "node:vm";

const require = createRequire(import.meta.url);
// Importing node:fs as an ES module would also load its lazy stream and promise APIs.
const fs = require("node:fs") as typeof FileSystem;

const modules = new Map<string, { exports: unknown }>();
/** Scripts without a valid cache, by cache file. */
const uncached = new Map<string, Script>();

/** Runs a bundle once and returns its exports. A cache holds only the functions that ran, so each `use` has its own. */
export function loadBundle(filename: string, use: string): unknown {
  const loaded = modules.get(filename);
  if (loaded !== undefined) return loaded.exports;
  const module = { exports: {} };
  modules.set(filename, module);

  const directory = dirname(filename);
  const requireChunk = (id: string): unknown =>
    id.startsWith("./") ? loadBundle(join(directory, id), use) : require(id);
  const run = compile(filename, use).runInThisContext() as (...commonJsScope: unknown[]) => void;
  // Bundled code finds other programs by the extension of its own file.
  run(module.exports, Object.assign(requireChunk, require), module, filename.replace(/\.cjs$/, ".js"), directory);
  return module.exports;
}

function compile(filename: string, use: string): Script {
  const cacheFile = `${filename}.${process.version}-${process.arch}-${use}.cache`;
  const cachedData = readCache(cacheFile);
  const source = `(function (exports, require, module, __filename, __dirname) {${fs.readFileSync(filename, "utf8")}\n})`;
  const script = new Script(source, { filename, cachedData });
  if (cachedData === undefined || script.cachedDataRejected === true) uncached.set(cacheFile, script);
  return script;
}

function readCache(cacheFile: string): Buffer | undefined {
  try {
    return fs.readFileSync(cacheFile);
  } catch {
    return undefined;
  }
}

/** Writes the caches that were missing or invalid. */
export function writeCaches(): void {
  try {
    for (const [cacheFile, script] of uncached) {
      const staged = `${cacheFile}.${process.pid}`;
      fs.accessSync(dirname(cacheFile), fs.constants.W_OK);
      fs.writeFileSync(staged, script.createCachedData(), { flag: "wx", mode: 0o644, flush: true });
      fs.renameSync(staged, cacheFile);
    }
  } catch {
    // Without a cache the next start is only slower.
  }
  uncached.clear();
}

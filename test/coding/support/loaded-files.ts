/** Finds out which source files a daemon has loaded, from the list of scripts that V8 writes when a process exits. */
import { globSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { ROOT, bundleServices } from "../../../scripts/build/bundles.ts";

/** The absolute paths of the source files in each chunk, by the chunk's name. That has the hash of its content. */
export type Chunks = ReadonlyMap<string, readonly string[]>;

export async function chunksOfBuild(): Promise<Chunks> {
  using directory = mkdtempDisposableSync(join(tmpdir(), "cotal-chunks-"));
  const { output } = await bundleServices(directory.path);
  return new Map(output.flatMap((file) => (file.type === "chunk" ? [[basename(file.fileName), file.moduleIds]] : [])));
}

/** `directory` was the process's `NODE_V8_COVERAGE`. Returns paths in the checkout. */
export function loadedFiles(directory: string, pid: number, chunks: Chunks): string[] {
  const reports = globSync(join(directory, `coverage-${pid}-*.json`));
  const scripts: { url: string }[] = reports.flatMap((report) => JSON.parse(readFileSync(report, "utf8")).result);
  return scripts
    .flatMap(({ url }) => (url.startsWith("file:") ? fileURLToPath(url) : []))
    .flatMap((path) => chunks.get(basename(path)) ?? path)
    .map((path) => relative(ROOT, path));
}

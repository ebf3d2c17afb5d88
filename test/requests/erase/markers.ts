/** Finds a customer's markers in files and in a space's streams, also inside base64 and compressed data. */
import { randomUUID } from "node:crypto";
import { readFileSync, readdirSync } from "node:fs";
import { join, relative } from "node:path";
import { brotliDecompressSync, inflateRawSync, unzipSync } from "node:zlib";
import { entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import type { LocalSpace } from "../../support/spaces/local-space.ts";

const MAX_NESTING = 4;

/** Yields the text of the bytes, and of everything that is encoded in them. */
function* decoded(bytes: Buffer, depth = 0): Generator<string> {
  const text = bytes.toString("latin1");
  yield text;
  if (depth === MAX_NESTING) return;
  for (const [encoded] of text.matchAll(/[\w+/-]{12,}={0,2}/g))
    yield* decoded(Buffer.from(encoded, "base64"), depth + 1);
  for (const decompress of depth < 2 && bytes.length > 40 ? [unzipSync, inflateRawSync, brotliDecompressSync] : []) {
    try {
      yield* decoded(decompress(bytes), depth + 1);
    } catch {
      // It is not compressed in this way.
    }
  }
}

/** A customer's markers are its name, a hyphen and a word, such as `annx-text`. */
export const markersIn = (bytes: Buffer, customer: string): string[] =>
  [...decoded(bytes)].flatMap((text) => text.match(new RegExp(`${customer}-[a-z]+`, "g")) ?? []);

const distinct = (found: string[]): string[] => [...new Set(found)].toSorted();

/** A running agent can remove its journal at any time. */
export function unlessRemoved<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch (error) {
    if (error.code === "ENOENT") return [];
    throw error;
  }
}

/** Returns each marker with the file that has it. */
export function searchFolder(folder: string, customer: string): string[] {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return distinct(
    files.flatMap(({ parentPath, name }) => {
      const path = join(parentPath, name);
      const inContent = unlessRemoved(() => markersIn(readFileSync(path), customer));
      const markers = [...inContent, ...markersIn(Buffer.from(name), customer)];
      return markers.map((marker) => `${marker} in ${relative(folder, path)}`);
    }),
  );
}

export async function newBackup({ root, json }: Pick<LocalSpace, "root" | "json">): Promise<string> {
  const folder = join(root, `backup-${randomUUID()}`);
  await json("backup", "main", folder);
  return folder;
}

/** Also searches the streams that a backup leaves out. */
export async function searchStreams({ openStore }: Pick<LocalSpace, "openStore">, customer: string): Promise<string[]> {
  const { bucket, ...streams } = spaceNames("main");
  const { nc, close } = await openStore("main");
  const found: string[] = [];
  try {
    for (const stream of [...Object.values(streams), ...Object.values(bucket).map(bucketStream)]) {
      // It has only contracts, and is large.
      if (stream === streams.epc) continue;
      for await (const { subject, data } of entriesAfter(nc, { stream, filter: ">", after: 0 })) {
        const markers = [...markersIn(Buffer.from(data), customer), ...markersIn(Buffer.from(subject), customer)];
        found.push(...markers.map((marker) => `${marker} in ${subject}`));
      }
    }
  } finally {
    await close();
  }
  return distinct(found);
}

/** Returns the exit code, the report, and the kinds of what remains. */
export async function runErase({ run }: Pick<LocalSpace, "run">, ...args: string[]) {
  const { code, items } = await run("task", "erase", ...args, "--yes", "--json");
  const [report] = items();
  return { code, ...report, kinds: report["remaining"]?.map(({ kind }) => kind) };
}

/**
 * Writes, verifies and reads JSON Lines files.
 *
 * Invariants
 * 1. Reading and writing use backpressure, so a whole file is never in memory.
 * 2. A write completes only after fsync.
 */
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import type { z } from "zod";
import { splitLines } from "../core/async/split-lines.ts";
import { parseJson } from "../core/contract/json.ts";
import { type File, type Manifest, damagedBackup, hasFile } from "./format.ts";

const BUFFER_BYTES = 256 * 1024;
const NEWLINE = 10;

/** Creates the file and returns its manifest entry. */
export async function writeLines(folder: string, name: string, lines: AsyncIterable<object>): Promise<File> {
  const handle = await open(join(folder, name), "wx", 0o600);
  try {
    const written = await writeAll(handle, lines);
    await handle.sync();
    return { name, ...written };
  } finally {
    await handle.close();
  }
}

async function writeAll(handle: FileHandle, lines: AsyncIterable<object>): Promise<Omit<File, "name">> {
  const hash = createHash("sha256");
  let [bytes, count, bufferedLength] = [0, 0, 0];
  let buffer: string[] = [];
  const flush = async (): Promise<void> => {
    const chunk = Buffer.from(buffer.join(""));
    [buffer, bufferedLength] = [[], 0];
    hash.update(chunk);
    bytes += chunk.length;
    // Unlike `write`, `appendFile` continues after a partial write.
    await handle.appendFile(chunk);
  };
  for await (const line of lines) {
    const text = `${JSON.stringify(line)}\n`;
    buffer.push(text);
    bufferedLength += text.length;
    count += 1;
    if (bufferedLength >= BUFFER_BYTES) await flush();
  }
  await flush();
  return { sha256: hash.digest("hex"), bytes, lines: count };
}

/** Computes the manifest entry of an existing file. */
export async function digestFile(folder: string, name: string): Promise<File> {
  const hash = createHash("sha256");
  let [bytes, lines] = [0, 0];
  try {
    await pipeline(createReadStream(join(folder, name)), async (chunks: AsyncIterable<Buffer>) => {
      for await (const chunk of chunks) {
        hash.update(chunk);
        bytes += chunk.length;
        for (const byte of chunk) if (byte === NEWLINE) lines += 1;
      }
    });
  } catch {
    throw damagedBackup(`${name} is missing or unreadable`);
  }
  return { name, sha256: hash.digest("hex"), bytes, lines };
}

/** Throws unless the file matches its manifest entry. */
export async function verifyFile(folder: string, file: File): Promise<void> {
  const actual = await digestFile(folder, file.name);
  if (actual.sha256 !== file.sha256 || actual.bytes !== file.bytes || actual.lines !== file.lines) {
    throw damagedBackup(`${file.name} does not match its digest`);
  }
}

/** Parses each line. Verify the file first. */
export async function* readLines<S extends z.ZodType>(
  folder: string,
  name: string,
  shape: S,
): AsyncGenerator<z.output<S>> {
  for await (const text of splitLines(createReadStream(join(folder, name)))) {
    const parsed = shape.safeParse(parseJson(text));
    if (!parsed.success) throw damagedBackup(`${name} contains an invalid line`);
    yield parsed.data;
  }
}

/** Like `readLines`, for the file of a feature. A backup from before that feature does not list it, and has no lines for it. */
export async function* readLinesIfSaved<S extends z.ZodType>(
  folder: string,
  manifest: Manifest,
  name: string,
  shape: S,
): AsyncGenerator<z.output<S>> {
  if (hasFile(manifest, name)) yield* readLines(folder, name, shape);
}

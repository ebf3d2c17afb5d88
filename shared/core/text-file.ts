/** Reads text that users supply in files and pipes, in the encodings that editors and shells write. */
import { closeSync, constants, openSync, readSync } from "node:fs";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { readBounded } from "./async/read-bounded.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "./contract/errors.ts";

const DEFAULT_MAX_BYTES = 8 * 1024 * 1024;

/**
 * Decodes UTF-8, or the UTF-16 with a byte order mark that Windows PowerShell writes, and drops the mark. Line endings
 * are kept. `source` names the input in errors.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  let text: string;
  try {
    text = new TextDecoder(getBOMEncoding(bytes) ?? "utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw badRequest(`${source} is not UTF-8 text`, "save it as UTF-8");
  }
  // UTF-32, and UTF-16 without a mark, can decode without an error.
  if (text.includes("\0")) throw badRequest(`${source} is not UTF-8 text: it has a NUL character`, "save it as UTF-8");
  return text;
}

export const readTextFile = (path: string, maxBytes: number = DEFAULT_MAX_BYTES): string =>
  decodeText(readFileBytes(path, maxBytes), path);

/** For a path at which an agent could have put a named pipe. It never waits for a writer. */
export const readAgentsTextFile = (path: string, maxBytes: number = DEFAULT_MAX_BYTES): string =>
  decodeText(readFileBytes(path, maxBytes, constants.O_RDONLY | constants.O_NONBLOCK), path);

/** Reads in chunks, so that the limit also applies to pipes and devices. */
export function readFileBytes(path: string, maxBytes: number, flags: number = constants.O_RDONLY): Buffer {
  const chunks: Buffer[] = [];
  let file: number | undefined;
  let size = 0;
  try {
    file = openSync(path, flags);
    while (size <= maxBytes) {
      const chunk = Buffer.allocUnsafe(65_536);
      const count = readSync(file, chunk);
      if (count === 0) break;
      chunks.push(chunk.subarray(0, count));
      size += count;
    }
  } catch (thrown) {
    throw readError(path, (thrown as NodeJS.ErrnoException).code);
  } finally {
    if (file !== undefined) closeSync(file);
  }
  if (size > maxBytes) throw tooLarge(path, maxBytes);
  return Buffer.concat(chunks);
}

/** Reads and decodes standard input. */
export async function readStdinText(maxBytes: number = DEFAULT_MAX_BYTES): Promise<string> {
  const bytes = await readBounded(process.stdin, maxBytes);
  if (bytes === undefined) throw tooLarge("standard input", maxBytes);
  return decodeText(bytes, "standard input");
}

function readError(path: string, code = "unknown error"): CotalError {
  if (code === "ENOENT") return notExecuted(ErrorCode.NotFound, `${path} does not exist`, "check the path");
  if (code === "EACCES" || code === "EPERM") {
    return notExecuted(ErrorCode.PermissionDenied, `${path} is not accessible to this user`, "check its permissions");
  }
  const problem = code === "EISDIR" ? "is a directory, not a file" : `cannot be read (${code})`;
  return notExecuted(ErrorCode.FailedPrecondition, `${path} ${problem}`, "check the path");
}

function tooLarge(source: string, maxBytes: number): CotalError {
  return badRequest(`${source} is too large: the limit is ${maxBytes} bytes`, "check that it is the right input");
}

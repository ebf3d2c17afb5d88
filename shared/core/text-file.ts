/** Reads text that users supply in files and pipes, in the encodings that editors and shells write. */
import { closeSync, constants, openSync, readSync } from "node:fs";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "./contract/errors.ts";

const DEFAULT_MAX_BYTES = 8 * 1024 * 1024;

/**
 * Decodes UTF-8, or the UTF-16 that Windows PowerShell writes, and drops a byte order mark. Other encodings are rejected
 * because they cannot be told apart. Line endings are kept. `source` names the input in errors.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  const encoding = detectEncoding(bytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const [valid = ""] = new TextDecoder(encoding).decode(bytes).split("\uFFFD", 1);
    const line = valid.split("\n").length;
    throw badRequest(`${source} is not valid ${encoding.toUpperCase()} at line ${line}`, "save it as UTF-8");
  }
  // UTF-32 and binary data can look like UTF-16.
  if (encoding !== "utf-8" && text.includes("\0")) {
    throw badRequest(`${source} is neither UTF-8 nor UTF-16 text`, "save it as UTF-8");
  }
  return text;
}

/** Without a byte order mark, UTF-16 is recognised by the zero bytes of its first two characters. */
function detectEncoding([a, b, c, d]: Uint8Array): string {
  if ((a === 0xff && b === 0xfe) || (b === 0 && d === 0)) return "utf-16le";
  if ((a === 0xfe && b === 0xff) || (a === 0 && c === 0)) return "utf-16be";
  return "utf-8";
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
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > maxBytes) throw tooLarge("standard input", maxBytes);
    chunks.push(chunk);
  }
  return decodeText(Buffer.concat(chunks), "standard input");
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

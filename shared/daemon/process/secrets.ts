/**
 * Reads secret files. Nothing is cached, so rotation needs no restart. Reads are synchronous because the NATS
 * authenticator is.
 *
 * Invariants
 * 1. Only regular files of up to 64 KiB are accepted.
 * 2. Messages include neither the content nor the path, since the secret may have been given as the path by mistake.
 * 3. A file that others can read causes only a warning, because container secrets are mounted 0444 by default.
 */
import { closeSync, constants, fstatSync, openSync, readSync } from "node:fs";
import { systemCode } from "../../core/contract/errors.ts";

export const MAX_SECRET_BYTES = 64 * 1024;

export type SecretRead =
  | { readonly ok: true; readonly text: string; readonly warning?: string }
  | { readonly ok: false; readonly why: string };

/** Returns the trimmed content, or the problem. Never throws. */
export function inspectSecret(path: string): SecretRead {
  let fd: number | undefined;
  try {
    // Without O_NONBLOCK, opening a pipe blocks until it has a writer.
    fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const stat = fstatSync(fd);
    if (!stat.isFile()) return failure("is not a regular file");
    const bytes = Buffer.alloc(MAX_SECRET_BYTES + 1);
    const size = readFully(fd, bytes);
    if (size > MAX_SECRET_BYTES) return failure(`is larger than ${MAX_SECRET_BYTES} bytes`);
    const text = bytes.toString("utf8", 0, size).trim();
    bytes.fill(0);
    if (text === "") return failure("is empty");
    const isExposed = (stat.mode & 0o077) !== 0;
    return isExposed
      ? { ok: true, text, warning: `is accessible to other users (mode ${modeText(stat.mode)}); make it 0600` }
      : { ok: true, text };
  } catch (error) {
    const code = systemCode(error) ?? "unknown error";
    return failure(ERRNO_MESSAGES[code] ?? `cannot be read (${code})`);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

const ERRNO_MESSAGES: Readonly<Record<string, string>> = {
  ENOENT: "does not exist",
  ENOTDIR: "does not exist",
  EACCES: "is not readable by this process",
  EISDIR: "is not a regular file",
  ENAMETOOLONG: "has a name that is too long",
};

function failure(why: string): SecretRead {
  return { ok: false, why };
}

function readFully(fd: number, buffer: Buffer): number {
  let size = 0;
  for (let bytesRead = -1; bytesRead !== 0 && size < buffer.length; size += bytesRead) {
    bytesRead = readSync(fd, buffer, size, buffer.length - size, null);
  }
  return size;
}

function modeText(mode: number): string {
  return `0${(mode & 0o777).toString(8)}`;
}

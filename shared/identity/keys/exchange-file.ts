/**
 * The file that tells local programs the URL of a space's loopback listener and its access secret, in the field
 * `capability` (§10). It has mode 0600 and lives in the run directory.
 *
 * Invariants
 * 1. The file is replaced atomically at each start, and earlier generated secrets stop working.
 * 2. If several processes share a path, it describes the last to start, even after another one exits.
 */
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { tryReadFile } from "../../core/files.ts";
import { isObject, parseJson } from "../../core/contract/json.ts";
import type { LocalExchangeFile } from "../contract/exchange.ts";
import { writePrivateInSharedFolder } from "./folder.ts";

/** Generates 256 random bits, encoded for use in an HTTP header. */
export function newAccessSecret(): string {
  return randomBytes(32).toString("base64url");
}

export function exchangeFilePath(pattern: string, space: string): string {
  return pattern.replaceAll("{space}", space);
}

export function writeExchangeFile(path: string, contents: Pick<LocalExchangeFile, "url" | "capability">): void {
  writePrivateInSharedFolder(path, JSON.stringify(contents));
}

/** Removes the file unless another process has replaced it. */
export function removeExchangeFile(path: string, { capability }: Pick<LocalExchangeFile, "capability">): void {
  if (readAccessSecret(path) === capability) rmSync(path, { force: true });
}

function readAccessSecret(path: string): unknown {
  const found = parseJson(tryReadFile(path) ?? "");
  return isObject(found) ? found["capability"] : undefined;
}

/** Stores the data version of a folder in a file. */
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { readIfThere } from "../../core/files.ts";
import { writePrivateInSharedFolder } from "../../identity/keys/folder.ts";
import type { VersionedStore } from "./migrate.ts";

export function versionInFile(
  name: string,
  path: string,
): Omit<VersionedStore, "readVersion"> & { readonly readVersion: () => number } {
  const readVersion = (): number => {
    const text = readIfThere(path)?.trim() ?? "0";
    if (/^\d+$/.test(text)) return Number(text);
    throw notExecuted(ErrorCode.FailedPrecondition, `${path} does not contain a number`, "restore it from a backup");
  };
  return { name, readVersion, writeVersion: (version) => writePrivateInSharedFolder(path, String(version)) };
}

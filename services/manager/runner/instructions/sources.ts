/**
 * Reads a repository's instruction files from its directory, or from a commit.
 *
 * Invariant: only text documents inside the repository are read. The manager can read more than its agents, and they
 * can write links and imports.
 */
import { closeSync, constants, fstatSync, lstatSync, openSync, readFileSync, realpathSync } from "node:fs";
import { join, relative } from "node:path";
import { isWithin } from "../../../../shared/core/paths.ts";
import { decodeText } from "../../../../shared/core/text-file.ts";

export const MAX_BYTES = 256 * 1024;
/** Such as `style.md` or `.cursorrules`, but not `.env`. */
const TEXT_DOCUMENT = /\.(?:md|mdc|markdown|txt|\w*rules)$/i;

export const OUTSIDE = { problem: "it is not a text document in the repository" };
export const TOO_LARGE = { problem: `it has more than ${MAX_BYTES / 1024} KiB` };

/** `path` has its links resolved. */
export type Document = { readonly path: string; readonly text: string };
export type Found = Document | { readonly problem: string } | undefined;

/** All paths are from the repository's root. */
export type InstructionSource = {
  /** Returns undefined if there is no such file. */
  readonly read: (path: string) => Promise<Found>;
  /** Set if the files are those of a commit. */
  readonly commit?: { readonly id: string; readonly paths: readonly string[] };
};

export const isTextDocument = (path: string): boolean => TEXT_DOCUMENT.test(path);

export function directorySource(directory: string): InstructionSource {
  return {
    read: async (path) => {
      try {
        return readInside(realpathSync(directory), path);
      } catch (thrown) {
        const { code, message } = thrown as NodeJS.ErrnoException;
        return code === "ENOENT" || code === "ENOTDIR" ? undefined : { problem: message };
      }
    },
  };
}

function readInside(root: string, path: string): Found {
  const real = realpathSync(join(root, path));
  if (!isWithin(root, real) || !isTextDocument(real)) return OUTSIDE;
  // Opening a named pipe would otherwise wait for a writer.
  const file = openSync(real, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const stats = fstatSync(file);
    // A directory of the path may have been replaced by a link meanwhile.
    if (!stats.isFile() || realpathSync(real) !== real || lstatSync(real).ino !== stats.ino) return OUTSIDE;
    if (stats.size > MAX_BYTES) return TOO_LARGE;
    return { path: relative(root, real), text: decodeText(readFileSync(file), "it") };
  } finally {
    closeSync(file);
  }
}

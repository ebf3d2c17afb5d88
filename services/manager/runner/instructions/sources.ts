/**
 * Reads a repository's instruction files from its directory, or from a commit.
 *
 * Invariant: only text documents inside the repository are read. The manager can read more than its agents, and they
 * can write links and imports.
 */
import { closeSync, constants, fstatSync, lstatSync, openSync, readFileSync, realpathSync } from "node:fs";
import { dirname, isAbsolute, join, relative } from "node:path";
import { isWithin } from "../../../../shared/core/paths.ts";
import { decodeText } from "../../../../shared/core/text-file.ts";
import type { Git } from "../../changes/processes/git.ts";

const MAX_BYTES = 256 * 1024;
const MAX_LINKS = 8;
const LINK_MODE = "120000";
/** Such as `style.md` or `.cursorrules`, but not `.env`. */
const TEXT_DOCUMENT = /\.(?:md|mdc|markdown|txt|\w*rules)$/i;
/** An entry of `git ls-tree`, such as `100644 blob ID\tAGENTS.md`. */
const TREE_ENTRY = /^(\d+) blob (\w+)\t(.*)$/s;

const OUTSIDE = { problem: "it is not a text document in the repository" };
const TOO_LARGE = { problem: `it has more than ${MAX_BYTES / 1024} KiB` };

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

export async function commitSource(git: Git, repository: string, id: string): Promise<InstructionSource> {
  const listing = await git.list(repository, ["ls-tree", "-r", "-z", id]);
  const entries = new Map(
    listing.flatMap((entry) => {
      const [, mode, blob = "", path] = TREE_ENTRY.exec(entry) ?? [];
      return path === undefined ? [] : [[path, { isLink: mode === LINK_MODE, blob }] as const];
    }),
  );
  const read = async (path: string, links = 0): Promise<Found> => {
    // Only files and links have entries, so this finds the file itself or a linked directory above it.
    const names = path.split("/");
    const prefixes = names.map((_, index) => names.slice(0, index + 1).join("/"));
    const start = prefixes.find((prefix) => entries.has(prefix)) ?? "";
    const entry = entries.get(start);
    if (entry === undefined || (start !== path && !entry.isLink)) return undefined;
    if (!entry.isLink && !isTextDocument(path)) return OUTSIDE;
    const text = await git.run(repository, ["cat-file", "blob", entry.blob]);
    if (Buffer.byteLength(text) > MAX_BYTES) return TOO_LARGE;
    if (!entry.isLink) return text.includes("\0") ? { problem: "it is not UTF-8 text" } : { path, text };
    const target = join(dirname(start), text, path.slice(start.length));
    if (isAbsolute(text) || target.startsWith("../") || links === MAX_LINKS) return OUTSIDE;
    return read(target, links + 1);
  };
  return { read, commit: { id, paths: [...entries.keys()] } };
}

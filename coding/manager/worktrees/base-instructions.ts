/** Reads a repository's instruction files from a commit, under the invariant of `services/manager/runner/instructions/sources.ts`. */
import { dirname, isAbsolute, join } from "node:path";
import {
  type Found,
  type InstructionSource,
  MAX_BYTES,
  OUTSIDE,
  TOO_LARGE,
  isTextDocument,
} from "../../../services/manager/runner/instructions/sources.ts";
import type { Git } from "../processes/git.ts";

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

const LINK_MODE = "120000";

/** An entry of `git ls-tree`, such as `100644 blob ID\tAGENTS.md`. */
const TREE_ENTRY = /^(\d+) blob (\w+)\t(.*)$/s;

const MAX_LINKS = 8;

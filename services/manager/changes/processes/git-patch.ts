/** Lists the lines that a patch adds and removes. */
import { type StructuredPatch, type StructuredPatchHunk, parsePatch } from "diff";

export type ChangedLine = {
  /** The file's new path, or its old one if it was deleted. */
  readonly path: string;
  /** Its number in the new file. A removed line has the number of the line that now follows it. */
  readonly line: number;
  /** Without the `+` or `-`, and without white space at the end. */
  readonly text: string;
  readonly isAdded: boolean;
};

/** Parses the output of `GIT_DIFF`. `paths` are the changed files. Throws if the text is not a patch. */
export function parseChangedLines(patch: string, paths: readonly string[]): ChangedLine[] {
  // The parser drops spaces at the end of a file's name.
  const exactPaths = new Map([...paths.map((path) => [path.trimEnd(), path] as const), ...paths.map(unchanged)]);
  return parsePatch(patch).flatMap((file) => {
    const path = pathOf(file);
    return file.hunks.flatMap((hunk) => linesOf(hunk, exactPaths.get(path) ?? path));
  });
}

const unchanged = (path: string): readonly [string, string] => [path, path];

function pathOf({ isDelete, oldFileName = "", newFileName = "" }: StructuredPatch): string {
  return isDelete === true ? oldFileName.slice("a/".length) : newFileName.slice("b/".length);
}

function linesOf(hunk: StructuredPatchHunk, path: string): ChangedLine[] {
  const changed: ChangedLine[] = [];
  let line = hunk.newStart;
  for (const marked of hunk.lines) {
    // The fourth possible mark is that of `\ No newline at end of file`.
    const [isAdded, isRemoved, isContext] = [marked.startsWith("+"), marked.startsWith("-"), marked.startsWith(" ")];
    if (isAdded || isRemoved) changed.push({ path, line, text: marked.slice(1).trimEnd(), isAdded });
    if (isAdded || isContext) line += 1;
  }
  return changed;
}

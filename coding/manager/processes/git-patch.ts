/** Lists the lines that a patch adds and removes. A patch can be very large, so it is parsed one line at a time. */
import { parsePatch } from "diff";

export type ChangedLine = {
  /** The file's new path, or its old one if it was deleted. */
  readonly path: string;
  /** Its number in the new file. A removed line has the number of the line that now follows it. */
  readonly line: number;
  /** Without the `+` or `-`, and without white space at the end. */
  readonly text: string;
  readonly isAdded: boolean;
};

/** Such as `@@ -3,2 +4,0 @@ function add() {`. It captures the start and the length in the new file. */
const HUNK_HEADER = /^@@ -\d+(?:,\d+)? \+(\d+)(?:,(\d+))? @@/;

/**
 * Returns a function that takes each line of the output of `GIT_DIFF`, and returns it parsed if it is a changed line.
 * `paths` are the changed files.
 */
export function changedLineParser(paths: readonly string[]): (text: string) => ChangedLine | undefined {
  // The parser of headers drops spaces at the end of a file's name.
  const exactPaths = new Map([...paths.map((path) => [path.trimEnd(), path] as const), ...paths.map(unchanged)]);
  /** The lines since `diff --git`, until the file's first hunk begins. */
  let header: string[] | undefined = [];
  let path = "";
  let line = 0;
  const startHunk = (text: string): void => {
    const [, start, length] = HUNK_HEADER.exec(text) ?? [];
    if (start === undefined) throw new Error("git diff printed a hunk without line numbers");
    // An empty range has the number of the line before it.
    line = Number(start) + (length === "0" ? 1 : 0);
    if (header === undefined) return;
    const named = pathIn(header);
    path = exactPaths.get(named) ?? named;
    header = undefined;
  };
  // Each line of a hunk starts with `+`, `-`, a space or `\`, so none can be taken for a header.
  return (text) => {
    if (text.startsWith("diff --git ")) header = [text];
    else if (text.startsWith("@@")) startHunk(text);
    else if (header !== undefined) header.push(text);
    else if (text.startsWith("+")) return { path, line: (line += 1) - 1, text: text.slice(1).trimEnd(), isAdded: true };
    else if (text.startsWith("-")) return { path, line, text: text.slice(1).trimEnd(), isAdded: false };
    // With `diff.suppressBlankEmpty`, an empty line of context lacks its space.
    else if (text.startsWith(" ") || text === "") line += 1;
    return undefined;
  };
}

const unchanged = (path: string): readonly [string, string] => [path, path];

function pathIn(header: readonly string[]): string {
  const { isDelete, oldFileName = "", newFileName = "" } = parsePatch(`${header.join("\n")}\n`)[0] ?? {};
  return isDelete === true ? oldFileName.slice("a/".length) : newFileName.slice("b/".length);
}

/** Tells the lines of a diff or of a tool approval apart, so that the CLI and the console can colour them. */

export type DiffLine = {
  readonly kind: "added" | "removed" | "hunk" | "file" | "command" | "plain";
  readonly text: string;
};

const IN_HUNK: Readonly<Record<string, DiffLine["kind"]>> = { "@": "hunk", "+": "added", "-": "removed" };

export function diffLines(diff: string): DiffLine[] {
  let isInHunk = false;
  const kindOf = (line: string): DiffLine["kind"] => {
    isInHunk = line.startsWith("@@") || (isInHunk && /^(?:[-+ \\]|$)/.test(line));
    // In a hunk, a line that starts with +++ is an added line and not a file's name.
    if (isInHunk) return IN_HUNK[line.charAt(0)] ?? "plain";
    if (/^(?:diff |--- |\+\+\+ |File ")/.test(line)) return "file";
    return /^[$>] /.test(line) ? "command" : "plain";
  };
  return diff.split("\n").map((text) => ({ kind: kindOf(text), text }));
}

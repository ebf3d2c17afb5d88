/** Matches the paths of a tool call against the `path` of a permission rule. */
import { lstatSync, readlinkSync } from "node:fs";
import { dirname, isAbsolute, join, relative, resolve } from "node:path";

/** Files that decide what runs or what is allowed. A wildcard never allows them. */
const PROTECTED = new Set([
  ".git",
  ".cotal",
  "cotal.yaml",
  ".agents",
  ".claude",
  ".claude.json",
  ".mcp.json",
  ".codex",
  ".gemini",
  ".qwen",
  ".opencode",
  "opencode.json",
  "opencode.jsonc",
]);
const MAX_LINKS = 40;

/** Follows links as the system does, also to a file that does not exist yet. Undefined if that is not possible. */
export function realPath(cwd: string, path: string): string | undefined {
  // Some programs expand these.
  if (/^(?:~|file:)/.test(path) || path !== path.trim()) return undefined;
  const rest = (isAbsolute(path) ? path : `${cwd}/${path}`).split("/");
  let current = "/";
  let links = 0;
  try {
    for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
      current = join(current, name);
      if (lstatSync(current, { throwIfNoEntry: false })?.isSymbolicLink() !== true) continue;
      if ((links += 1) > MAX_LINKS) return undefined;
      const target = readlinkSync(current);
      rest.unshift(...target.split("/"));
      current = isAbsolute(target) ? "/" : dirname(current);
    }
  } catch {
    return undefined;
  }
  return current;
}

/** The names in a path, starting at the agent's working directory. */
type Names = readonly string[];
export type ResolvedPath = { readonly written: Names; readonly real: readonly Names[] };

/** A program may remove `..` before or after it follows links, so `real` has both results. */
export function resolvePath(cwd: string, path: string): ResolvedPath | undefined {
  const written = resolve(cwd, path);
  const real = [realPath(cwd, path), realPath(cwd, written)];
  if (!real.every((found) => found !== undefined)) return undefined;
  const names = (absolute: string): Names => namesIn(relative(cwd, absolute));
  return { written: names(written), real: real.map(names) };
}

export function allowsPath(pattern: string, { written, real }: ResolvedPath): boolean {
  const parts = namesIn(pattern);
  const isOpen = (name: string): boolean => !PROTECTED.has(name.toLowerCase()) || parts.includes(name);
  // A path that is written from outside, through a link to the working directory, has that directory's own names.
  if (written[0] !== ".." && !written.every(isOpen)) return false;
  return real.every((names) => names[0] !== ".." && names.every(isOpen) && matches(parts, names));
}

/** For a rule that denies or asks. It covers what is below a directory, and ignores case, as some file systems do. */
export function coversPath(pattern: string, { written, real }: ResolvedPath): boolean {
  const fold = (name: string): string => name.normalize().toLowerCase();
  const parts = [...namesIn(fold(pattern)), "**"];
  return [written, ...real].some((names) => matches(parts, names.map(fold)));
}

const namesIn = (path: string): Names => path.split("/").filter((name) => name !== "" && name !== ".");

const matches = (parts: Names, names: Names): boolean =>
  matchesWildcard(parts, names, "**", (part, name) =>
    matchesWildcard(Array.from(part), Array.from(name), "*", (wanted, found) => wanted === "?" || wanted === found),
  );

/** `any` stands for any number of items. Unlike a regular expression, this takes at most quadratic time. */
function matchesWildcard(
  pattern: Names,
  items: Names,
  any: string,
  isMatch: (part: string, item: string) => boolean,
): boolean {
  // `reached[n]` says whether the pattern so far matches the first n items.
  let reached = [true, ...items.map(() => false)];
  for (const part of pattern) {
    const before = reached;
    const first = before.indexOf(true);
    if (first === -1) return false;
    reached = before.map((_, n) =>
      part === any ? n >= first : before[n - 1] === true && isMatch(part, items[n - 1] ?? ""),
    );
  }
  return reached.at(-1) === true;
}

/** Matches the paths of a tool call against the `path` of a permission rule. */
import { lstatSync, readlinkSync } from "node:fs";
import { dirname, isAbsolute, join, relative, resolve } from "node:path";
import { type Names, allowsNames, coversNames, namesIn } from "../../../../shared/agents/files/rules/paths.ts";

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
  return real.every((names) => names[0] !== ".." && names.every(isOpen) && allowsNames(pattern, names));
}

/** For a rule that denies or asks. A leading `/` is the working directory, as in `.gitignore`, and also the root. */
export function coversPath(pattern: string, { written, real }: ResolvedPath, cwd: string): boolean {
  const paths = [written, ...real];
  const absolute = pattern.startsWith("/") ? paths.map((names) => namesIn(resolve(cwd, names.join("/")))) : [];
  return [...paths, ...absolute].some((names) => coversNames(pattern, names));
}

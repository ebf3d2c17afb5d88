/** What the `path` of a permission rule matches. */
import { matchesText, matchesWildcard } from "./wildcard.ts";

/** The names in a path, starting at the agent's working directory. */
export type Names = readonly string[];

export const namesIn = (path: string): Names => path.split("/").filter((name) => name !== "" && name !== ".");

/** For a rule that allows. It always starts at the working directory. */
export const allowsNames = (pattern: string, names: Names): boolean =>
  matchesWildcard(namesIn(pattern.replace(/\/$/, "/**")), names, "**", matchesText);

/** For a rule that denies or asks. It matches as in `.gitignore`, and ignores case, as some file systems do. */
export function coversNames(pattern: string, names: Names): boolean {
  const fold = (name: string): string => name.normalize().toLowerCase();
  const text = fold(pattern.trim());
  const parts = [...(/\/./.test(text) ? [] : ["**"]), ...namesIn(text), "**"];
  // Brackets also stand for themselves, as in `app/[id]`.
  const isMatch = (part: string, name: string): boolean => matchesText(part, name) || matchesWithSets(part, name);
  return matchesWildcard(parts, names.map(fold), "**", isMatch);
}

const matchesWithSets = (part: string, name: string): boolean =>
  matchesWildcard(part.match(/\[[!^]?.[^\]]*\]|./gsu) ?? [], Array.from(name), "*", (wanted, found) => {
    const [, not, set] = /^\[([!^]?)(.+)\]$/su.exec(wanted) ?? [];
    if (set === undefined) return wanted === "?" || wanted === found;
    const ranges = [...set.matchAll(/(.)(?:-(.))?/gsu)];
    return ranges.some(([, from = "", to = from]) => from <= found && found <= to) === (not === "");
  });

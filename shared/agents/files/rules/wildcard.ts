/** Wildcard matching for permission rules. Unlike a regular expression, it takes at most quadratic time. */

/** `any` stands for any number of items. */
export function matchesWildcard(
  pattern: readonly string[],
  items: readonly string[],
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

/** `*` stands for any text, and `?` for one character. */
export function matchesText(pattern: string, text: string): boolean {
  if (!/[*?]/.test(pattern)) return pattern === text;
  return matchesWildcard(Array.from(pattern), Array.from(text), "*", (part, found) => part === "?" || part === found);
}

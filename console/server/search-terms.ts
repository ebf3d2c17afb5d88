/** Matches text against a search query. The server uses it for posts, and the page for direct messages. */

/** Text around a match. The parts at odd indexes matched. */
export type Snippet = readonly string[];

export const MAX_QUERY_LENGTH = 200;
const BEFORE = 60;
const LENGTH = 180;

/** Words, and phrases in double quotes. A phrase without a closing quote goes on to the end. */
export const termsOf = (query: string): string[] =>
  [...query.normalize().matchAll(/"([^"]*)(?:"|$)|\S+/g)].map(([word, phrase = word]) => phrase.trim()).filter(Boolean);

/** The returned function gives a snippet of a text that contains every term, ignoring case. */
export function createMatcher(query: string): (text: string) => Snippet | undefined {
  const sources = termsOf(query)
    .toSorted((a, b) => b.length - a.length)
    .map((term) => term.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&").replaceAll(/\s+/g, " "));
  const patterns = sources.map((source) => new RegExp(source, "iu"));
  const any = new RegExp(`(${sources.join("|")})`, "iu");
  return (original) => {
    const text = original.normalize().replaceAll(/\s+/g, " ");
    if (patterns.length === 0 || !patterns.every((pattern) => pattern.test(text))) return undefined;
    const start = Math.max(0, text.search(any) - BEFORE);
    // Cutting may split a surrogate pair.
    const cut = text.slice(start, start + LENGTH).replaceAll(/\p{Surrogate}/gu, "");
    return `${start > 0 ? "…" : ""}${cut}${start + LENGTH < text.length ? "…" : ""}`.split(any);
  };
}

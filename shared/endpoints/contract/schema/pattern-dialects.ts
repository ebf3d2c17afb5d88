/**
 * Rewrites the regular expressions in JSON Schemas into forms that strict ECMA-262 and the RE2 engine accept. Tools
 * such as Pydantic copy patterns into schemas as written, with syntax such as `(?i)`, `\A` and lookaheads.
 */

const CATEGORIES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    Letter: "L",
    Lowercase_Letter: "Ll",
    Uppercase_Letter: "Lu",
    Mark: "M",
    Number: "N",
    Decimal_Number: "Nd",
    Punctuation: "P",
    Symbol: "S",
    Currency_Symbol: "Sc",
    Separator: "Z",
    Space_Separator: "Zs",
    Control: "Cc",
  }),
);

const SYNONYMS: ReadonlyMap<string, string> = new Map(
  Object.entries({ "\\A": "^", "\\z": "$", "\\Z": "$", "(?P<": "(?<" }),
);

/** An escape, a whole character class, the start of a Python named group, or one character. */
const TOKEN = /\\.|\[(?:\\.|[^\]\\])*\]|\(\?P<|./gs;
const IGNORE_CASE = "(?i)";

/** One of the expressions that make up a pattern. A text must give the `expected` result for all of them. */
export type Condition = { readonly source: string; readonly expected: boolean };

export function readPattern(pattern: string): { readonly ignoreCase: boolean; readonly conditions: Condition[] } {
  const ignoreCase = pattern.startsWith(IGNORE_CASE);
  const tokens = pattern.slice(ignoreCase ? IGNORE_CASE.length : 0).match(TOKEN) ?? [];
  return { ignoreCase, conditions: splitLookaheads(tokens.map(strictToken)) };
}

/** Returns RE2's name for a Unicode property, such as `L` for `Letter` and `Greek` for `Script=Greek`. */
export function propertyName(name: string): string {
  const value = name.replace(/^(?:Script|sc|General_Category|gc)=/, "");
  return CATEGORIES.get(value) ?? value;
}

/** The `u` flag forbids needless escapes such as `\#`, and the hyphen in `[\w-.]`. */
function strictToken(token: string): string {
  return (
    SYNONYMS.get(token) ??
    token.replace(/(\\[dsw])-|\\([ !"#%&',:;<=>@_`~-])|\\./gis, (escape, set?: string, literal?: string) => {
      if (set !== undefined) return `${set}\\-`;
      return literal === undefined ? escape : `\\x${literal.charCodeAt(0).toString(16)}`;
    })
  );
}

/** RE2 has no lookahead, but `^(?=A)(?!B)C` matches exactly if `^A` and `^C` do and `^B` does not. */
function splitLookaheads(tokens: readonly string[]): Condition[] {
  // Top-level terms: each is a single token or a whole parenthesised group.
  const terms: string[] = [];
  let depth = 0;
  for (const token of tokens) {
    terms.push(depth === 0 ? token : `${terms.pop()}${token}`);
    depth += Number(token === "(") + Number(token === "(?<") - Number(token === ")");
  }
  const conditions: Condition[] = [];
  const isAnchored = terms[0] === "^" && !terms.includes("|");
  while (isAnchored && /^\(\?[=!]/.test(terms[1] ?? "")) {
    const [group = ""] = terms.splice(1, 1);
    conditions.push({ source: `^(?:${group.slice(3)}`, expected: group.startsWith("(?=") });
  }
  return [...conditions, { source: terms.join(""), expected: true }];
}

/**
 * Translates a JavaScript regular expression to RE2's syntax. RE2 needs time in proportion to the text, whatever the
 * pattern. A pattern to which it cannot give JavaScript's meaning is refused.
 */

/** Says why a pattern is invalid or refused. */
export class PatternError extends Error {}

const MAX_LENGTH = 8192;
const MAX_NESTING = 50;
/** RE2's limit for a count such as `{1000}`, and for the product of nested counts. */
const MAX_COUNT = 1000;
const MAX_SIZE = 20_000;

type Tree = (
  | { readonly type: "character" | "assertion"; readonly text: string }
  | { readonly type: "sequence" | "choice"; readonly parts: Tree[] }
  | { readonly type: "capture"; readonly body: Tree; readonly number: number }
  | { readonly type: "repeat"; readonly body: Tree; readonly min: number; readonly max: number; readonly lazy: boolean }
) & {
  /** Whether it can match empty text, and if so, whether that is the last thing that it tries. */
  readonly empty: "never" | "last" | "early";
  readonly captures: boolean;
  /** Estimates the number of RE2 instructions. */
  readonly size: number;
};

export type Syntax = {
  readonly tree: Tree;
  /** The name of each capturing group, from group 1. */
  readonly names: readonly (string | undefined)[];
};

const CLASS = String.raw`\[(?:\\.|[^\]\\])*\]`;
const ESCAPE = String.raw`\\(?:c[A-Za-z]|x[\dA-Fa-f]{2}|u[\dA-Fa-f]{4}|0\d|.)`;
const UNICODE_ESCAPE = String.raw`\\[upP]\{[^}]*\}|\\u[Dd][89ABab][\dA-Fa-f]{2}\\u[Dd][C-Fc-f][\dA-Fa-f]{2}`;
const GROUP = String.raw`\((?:\?(?:<[=!]|<[^>]*>|.))?`;
const QUANTIFIER = String.raw`(?:[*+?]|\{\d+(?:,\d*)?\})\??`;
const TOKEN = new RegExp([CLASS, ESCAPE, GROUP, QUANTIFIER, "."].join("|"), "gs");
const UNICODE_TOKEN = new RegExp(`${UNICODE_ESCAPE}|${TOKEN.source}`, "gsu");

const REFUSED_TOKENS: readonly (readonly [RegExp, string])[] = [
  [/^\(\?<?[=!]$/, "lookahead and lookbehind are not supported; capture the surrounding text with a group instead"],
  [/^\\[1-9k]$/, "backreferences are not supported; capture both parts and compare them"],
  [/^\\(?:0\d|c)$/, "octal and incomplete escapes are not supported; use `\\x` and two hexadecimal digits"],
  [/^\(\?(?:[^:<]|<.*\\)/, "modifiers and escapes in a group's opening are not supported; use the pattern's flags"],
];

function tokenize(source: string, flags: string): string[] {
  if (source.length > MAX_LENGTH) throw new PatternError(`it is longer than ${MAX_LENGTH} characters`);
  if (!/^(?:([gimsuy])(?!.*\1)){0,6}$/.test(flags))
    throw new PatternError("its flags can be g, i, m, s, u and y, once each");
  const tokens = source.match(flags.includes("u") ? UNICODE_TOKEN : TOKEN) ?? [];
  for (const [refused, reason] of REFUSED_TOKENS) {
    if (tokens.some((token) => refused.test(token))) throw new PatternError(reason);
  }
  try {
    // This only checks the syntax. The host never matches a program's pattern.
    RegExp(source, flags);
  } catch {
    throw new PatternError("its syntax is invalid");
  }
  return tokens;
}

function combine(type: "sequence" | "choice", parts: Tree[]): Tree {
  if (parts.length === 1) return parts[0] as Tree;
  const canBeEmpty = ({ empty }: Tree): boolean => empty !== "never";
  const isEmpty = type === "sequence" ? parts.every(canBeEmpty) : parts.some(canBeEmpty);
  const isEarly =
    parts.some(({ empty }) => empty === "early") || (type === "choice" && parts.slice(0, -1).some(canBeEmpty));
  return {
    type,
    parts,
    empty: !isEmpty ? "never" : isEarly ? "early" : "last",
    captures: parts.some(({ captures }) => captures),
    size: parts.reduce((size, part) => size + part.size + (type === "choice" ? 1 : 0), 1),
  };
}

function repeat(body: Tree, quantifier: string): Tree {
  const lazy = quantifier.length > 1 && quantifier.endsWith("?");
  const counts = { "*": "0,", "+": "1,", "?": "0,1" }[quantifier.charAt(0)] ?? quantifier.replace(/[{}?]/g, "");
  const [low, high = low] = counts.split(",");
  const [min, max] = [Number(low), high === "" ? Infinity : Number(high)];
  // JavaScript rejects an optional repetition that matches nothing, and tries the next possibility. RE2 accepts it.
  if (max > min && (max > 1 ? body.empty !== "never" : body.empty === "early" && !lazy)) {
    throw new PatternError("it repeats a part that can match empty text; make that part match at least one character");
  }
  const empty = min > 0 ? body.empty : lazy ? "early" : "last";
  const size = (body.size + 1) * (max === Infinity ? min + 1 : Math.max(max, 1));
  return { type: "repeat", body, min, max, lazy, empty, captures: body.captures, size };
}

/** Throws a `PatternError` if the pattern is invalid or refused. */
export function parsePattern(source: string, flags: string): Syntax {
  const tokens = tokenize(source, flags).reverse();
  const names: (string | undefined)[] = [];
  const parseAtom = (text: string, depth: number): Tree => {
    if (/^(?:[$^]|\\[bB])$/.test(text)) return { type: "assertion", text, empty: "last", captures: false, size: 1 };
    if (!text.startsWith("(")) return { type: "character", text, empty: "never", captures: false, size: 1 };
    if (text === "(?:") return parseChoice(depth + 1);
    const name = text === "(" ? undefined : text.slice(3, -1);
    if (name !== undefined && names.includes(name)) throw new PatternError(`two groups are named ${name}`);
    const number = names.push(name);
    const body = parseChoice(depth + 1);
    return { type: "capture", body, number, empty: body.empty, captures: true, size: body.size + 2 };
  };
  const parseChoice = (depth: number): Tree => {
    if (depth > MAX_NESTING) throw new PatternError(`it nests more than ${MAX_NESTING} groups`);
    let parts: Tree[] = [];
    const choices = [parts];
    for (let token = tokens.pop(); token !== undefined && token !== ")"; token = tokens.pop()) {
      if (token === "|") choices.push((parts = []));
      else if (/^(?:[*+?]|\{\d)/.test(token)) parts.push(repeat(parts.pop() as Tree, token));
      else parts.push(parseAtom(token, depth));
    }
    return combine(
      "choice",
      choices.map((choice) => combine("sequence", choice)),
    );
  };
  const tree = parseChoice(0);
  assertSupported(tree, 1, false);
  if (tree.size > MAX_SIZE) throw new PatternError("it is too large; use smaller counts");
  return { tree, names };
}

function assertSupported(tree: Tree, count: number, inLoop: boolean): void {
  if (count > MAX_COUNT)
    throw new PatternError(`it has a count above ${MAX_COUNT}; use \`*\` or \`+\`, and check the length`);
  if (tree.type === "capture") assertSupported(tree.body, count, inLoop);
  if (tree.type === "repeat") {
    const times = Math.max(1, tree.max === Infinity ? tree.min : tree.max);
    assertSupported(tree.body, count * times, inLoop || tree.max > 1);
  }
  for (const part of "parts" in tree ? tree.parts : []) {
    // An empty capture does not show which repetition made it (see `Group`).
    if (tree.type === "choice" && inLoop && part.captures && part.empty !== "never") {
      throw new PatternError("it repeats an alternative that captures empty text; use `(?:...)` for that group");
    }
    assertSupported(part, count, inLoop);
  }
}

/** Whether every match starts with `^`. */
export function startsWithCaret(tree: Tree): boolean {
  if (tree.type === "sequence") return tree.parts[0] !== undefined && startsWithCaret(tree.parts[0]);
  return tree.type === "assertion" && tree.text === "^";
}

/**
 * One of RE2's groups. JavaScript forgets the captures of earlier repetitions and RE2 does not, so extra groups record
 * where the last repetition and its alternatives matched. A capture counts only if it lies within its `parent`.
 */
export type Group = {
  /** JavaScript's number for it. An extra group has none. */
  readonly number?: number;
  /** The index of the enclosing group. */
  readonly parent?: number;
  /** JavaScript skips an optional part that would match empty text. */
  readonly isOptional?: boolean;
};

/** `classOf` translates something that matches one character. The first group is the whole match. */
export function translate({ tree }: Syntax, classOf: (text: string) => string): { pattern: string; groups: Group[] } {
  const groups: Group[] = [];
  const group = (body: Tree, definition: Group, inLoop: boolean): string =>
    `(${emit(body, groups.push(definition) - 1, inLoop)})`;
  const emit = (node: Tree, parent: number, inLoop: boolean): string => {
    switch (node.type) {
      case "character":
        return classOf(node.text);
      case "assertion":
        return `(?m:${node.text})`;
      case "capture":
        return group(node.body, { number: node.number, parent }, inLoop);
      case "sequence":
        return node.parts.map((part) => emit(part, parent, inLoop)).join("");
      case "choice": {
        const choices = node.parts.map((part) =>
          inLoop && part.captures ? group(part, { parent }, true) : emit(part, parent, inLoop),
        );
        return `(?:${choices.join("|")})`;
      }
      case "repeat": {
        const { body, min, max, lazy } = node;
        const once = body.captures
          ? group(body, { parent, isOptional: max > min }, inLoop || max > 1)
          : `(?:${emit(body, parent, inLoop)})`;
        return `${once}{${min},${max === Infinity ? "" : max}}${lazy ? "?" : ""}`;
      }
    }
  };
  return { pattern: group(tree, { number: 0 }, false), groups };
}

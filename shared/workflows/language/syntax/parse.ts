/** Parses one file of a program within the limits on size and nesting, and removes its TypeScript types. */
import { tsPlugin } from "@sveltejs/acorn-typescript";
import { type Options, Parser, type Program } from "acorn";
import type { Code } from "../codes.ts";
import type { Position, Problem } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";
import { type Node, childrenOf, positionOf } from "./tree.ts";
import { eraseTypes, mayHaveTypeArguments } from "./typescript.ts";

const OPTIONS: Options = {
  // For import attributes. The standard language is ECMAScript 2023.
  ecmaVersion: 2025,
  sourceType: "module",
  locations: true,
  // The validator reports these with their own codes.
  allowReturnOutsideFunction: true,
  allowImportExportEverywhere: true,
};
const STANDARD_OPTIONS: Options = { ...OPTIONS, ecmaVersion: 2023 };

/** Mistakes that stop Acorn, each with a substitute that lets parsing continue to the other mistakes. */
const RECOVERABLE: readonly (readonly [pattern: RegExp, code: Code, substitute: string, message?: string])[] = [
  [/^with\b/, "L1013", "if"],
  [/^await\b/, "L1023", "~"],
  [/^delete\b/, "L1021", "+", "a variable cannot be deleted"],
  [/^new\.target\b/, "L1020", "null", "`new.target` is not available"],
  [/^super\b/, "L1019", "null", "`super` is used outside a class that extends another"],
];
const MAX_RECOVERIES = 20;

type AcornError = SyntaxError & { readonly pos: number; readonly loc: Position };
type Parsed = { readonly tree: Program; readonly typed: boolean };

/** The TypeScript parser backtracks, which can take exponential time. It may read this many tokens per character. */
const TOKENS_PER_CHARACTER = 4;
const FREE_TOKENS = 20_000;

/** Adds to `problems`, and returns the tree if there is one to validate. */
export function parseProgram(source: string, problems: Problem[], standard = false): Program | undefined {
  // `link` applies the lower limit on the user's files.
  if (Buffer.byteLength(source) > LIMITS.bundleBytes) {
    problems.push({ code: "L1101" });
    return undefined;
  }
  if (!source.isWellFormed()) {
    problems.push({ code: "L1029", message: "the source is not valid Unicode", fix: "save the file as UTF-8" });
    return undefined;
  }
  const parsed = parseWithRecovery(source, problems, standard ? parseStandard : createParser(source.length));
  const deep = parsed && findTooDeep(parsed.tree);
  if (deep === undefined) return parsed?.typed ? eraseTypes(parsed.tree) : parsed?.tree;
  problems.push({
    code: "L1101",
    message: `the source has more than ${LIMITS.syntaxDepth} levels of nesting`,
    at: positionOf(deep),
  });
  return undefined;
}

const parseStandard = (source: string): Parsed => ({ tree: Parser.parse(source, STANDARD_OPTIONS), typed: false });

let TypeScriptParser: typeof Parser | undefined;

/** The parser prefers JavaScript, whatever the file's name, because TypeScript reads some of it differently. */
function createParser(length: number): (source: string) => Parsed {
  let tokens = FREE_TOKENS + length * TOKENS_PER_CHARACTER;
  const parseTyped = (source: string): Parsed => {
    TypeScriptParser ??= Parser.extend(tsPlugin());
    // Acorn's types leave out its internals.
    const parser = Reflect.construct(TypeScriptParser, [{ ...OPTIONS }, source]) as Parser & { nextToken: () => void };
    const nextToken = parser.nextToken.bind(parser);
    parser.nextToken = () => {
      if ((tokens -= 1) < 0) throw new RangeError("too much backtracking");
      nextToken();
    };
    return { tree: parser.parse(), typed: true };
  };
  return (source) => {
    let tree: Program | undefined;
    let failure: unknown;
    try {
      tree = Parser.parse(source, OPTIONS);
      if (findTooDeep(tree) || !mayHaveTypeArguments(tree)) return { tree, typed: false };
    } catch (thrown) {
      if (isTooComplex(thrown)) throw thrown;
      failure = thrown;
    }
    try {
      return parseTyped(source);
    } catch (thrown) {
      if (tree) return { tree, typed: false };
      // The parser that got further is the one for the language that the author used.
      throw isTooComplex(thrown) || (thrown as AcornError).pos > (failure as AcornError).pos ? thrown : failure;
    }
  };
}

// Acorn's errors have no codes, so only the text tells them apart.
const isTooComplex = (thrown: unknown): boolean =>
  thrown instanceof RangeError || (thrown as Error).message.includes("stack space");

function parseWithRecovery(source: string, problems: Problem[], parse: (source: string) => Parsed): Parsed | undefined {
  try {
    return parse(source);
  } catch (thrown) {
    if (isTooComplex(thrown)) {
      problems.push({ code: "L1101" });
      return undefined;
    }
    const { pos, loc, message } = thrown as AcornError;
    const standard = parse === parseStandard;
    const rest = source.slice(pos);
    const known = RECOVERABLE.find(([pattern]) => pattern.test(rest));
    if (known === undefined || message.startsWith("Unexpected token")) {
      problems.push({
        code: standard ? "L1008" : "L1029",
        message: message.replace(/ \(\d+:\d+\)$/, "").replace(/^./, (first) => first.toLowerCase()),
        fix: "correct the JavaScript syntax at or before this point",
        at: loc,
      });
      return undefined;
    }
    // The substitute is padded to the same length, so that later positions still match the original source.
    const [pattern, code, substitute, reason] = known;
    if (problems.push({ code, at: loc, message: standard ? undefined : reason }) >= MAX_RECOVERIES) return undefined;
    const repaired = source.slice(0, pos) + rest.replace(pattern, (word) => substitute.padEnd(word.length));
    return parseWithRecovery(repaired, problems, parse);
  }
}

function findTooDeep(tree: Node): Node | undefined {
  let level = [tree];
  for (let depth = 0; depth < LIMITS.syntaxDepth && level.length > 0; depth += 1) level = level.flatMap(childrenOf);
  return level[0];
}

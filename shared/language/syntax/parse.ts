/** Parses a program within the limits on size and nesting. */
import { type Options, type Program, parse } from "acorn";
import type { Code } from "../codes.ts";
import type { Position, Problem } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";
import { type Node, childrenOf, positionOf } from "./tree.ts";

const OPTIONS: Options = {
  ecmaVersion: 2023,
  sourceType: "module",
  locations: true,
  // The validator reports these with their own codes.
  allowReturnOutsideFunction: true,
  allowImportExportEverywhere: true,
  allowSuperOutsideMethod: true,
};

/** Mistakes that stop Acorn, each with a substitute that lets parsing continue to the other mistakes. */
const RECOVERABLE: readonly (readonly [pattern: RegExp, code: Code, substitute: string])[] = [
  [/^with\b/, "L1013", "if"],
  [/^await\b/, "L1023", "~"],
  [/^delete\b/, "L1021", "+"],
  [/^new\.target\b/, "L1020", "null"],
  [/^super\b/, "L1019", "null"],
];
const MAX_RECOVERIES = 20;

type AcornError = SyntaxError & { readonly pos: number; readonly loc: Position };

/** Adds to `problems`, and returns the tree if there is one to validate. */
export function parseProgram(source: string, problems: Problem[]): Program | undefined {
  if (Buffer.byteLength(source) > LIMITS.sourceBytes) {
    problems.push({ code: "L1101", message: `the source is larger than ${LIMITS.sourceBytes / 1024} KiB` });
    return undefined;
  }
  if (!source.isWellFormed()) {
    problems.push({ code: "L1029", message: "the source is not valid Unicode", fix: "save the file as UTF-8" });
    return undefined;
  }
  const tree = parseWithRecovery(source, problems);
  const deep = tree && findTooDeep(tree);
  if (deep === undefined) return tree;
  problems.push({
    code: "L1101",
    message: `the source has more than ${LIMITS.syntaxDepth} levels of nesting`,
    at: positionOf(deep),
  });
  return undefined;
}

function parseWithRecovery(source: string, problems: Problem[]): Program | undefined {
  try {
    return parse(source, OPTIONS);
  } catch (thrown) {
    const { pos, loc, message } = thrown as AcornError;
    // Acorn's errors have no codes, so only the text tells them apart.
    if (thrown instanceof RangeError || message.includes("stack space")) {
      problems.push({ code: "L1101" });
      return undefined;
    }
    const rest = source.slice(pos);
    const known = RECOVERABLE.find(([pattern]) => pattern.test(rest));
    if (known === undefined || message.startsWith("Unexpected token")) {
      const reason = message.replace(/ \(\d+:\d+\)$/, "").replace(/^./, (first) => first.toLowerCase());
      problems.push({
        code: "L1029",
        message: reason,
        fix: "correct the JavaScript syntax at or before this point",
        at: loc,
      });
      return undefined;
    }
    // The substitute is padded to the same length, so that later positions still match the original source.
    const [pattern, code, substitute] = known;
    if (problems.push({ code, at: loc }) >= MAX_RECOVERIES) return undefined;
    return parseWithRecovery(
      source.slice(0, pos) + rest.replace(pattern, (word) => substitute.padEnd(word.length)),
      problems,
    );
  }
}

function findTooDeep(tree: Node): Node | undefined {
  let level = [tree];
  for (let depth = 0; depth < LIMITS.syntaxDepth && level.length > 0; depth += 1) level = level.flatMap(childrenOf);
  return level[0];
}

/** Validates and compiles a workflow program. */
import type * as ast from "acorn";
import { canonicalDigest } from "../protocol/base/canonical.ts";
import { type Main, compileMain } from "./compile/functions.ts";
import { LanguageError, type Problem, type SourceFile, diagnose } from "./diagnostics.ts";
import { BUILTINS } from "./engine/builtins.ts";
import { NameChecker } from "./syntax/names.ts";
import { parseProgram } from "./syntax/parse.ts";
import { checkSubset } from "./syntax/subset.ts";
import { type Report, START, positionOf } from "./syntax/tree.ts";
import type { Diagnostic } from "./types.ts";

/** A compiled program. Any number of runs can share it. */
export type Program = SourceFile & {
  readonly hash: string;
  readonly warnings: readonly Diagnostic[];
  readonly main: Main;
};

const DEFAULT_FILE = "workflow.js";
const MAX_PROBLEMS = 100;
/** Lower than the total, so that warnings cannot hide every error. */
const MAX_PROBLEMS_PER_CODE = 50;

function validate(source: string, file: string): { tree: ast.Program | undefined; diagnostics: Diagnostic[] } {
  const problems: Problem[] = [];
  const counts = new Map<string, number>();
  const report: Report = (code, node, message, fix) => {
    const count = counts.get(code) ?? 0;
    counts.set(code, count + 1);
    if (count < MAX_PROBLEMS_PER_CODE) problems.push({ code, message, fix, at: positionOf(node) });
  };
  const tree = parseProgram(source, problems);
  if (tree) {
    checkSubset(tree, source, report);
    new NameChecker(BUILTINS, report).check(tree);
  }
  problems.sort(({ at: a = START }, { at: b = START }) => a.line - b.line || a.column - b.column);
  return { tree, diagnostics: problems.slice(0, MAX_PROBLEMS).map((problem) => diagnose({ file, source }, problem)) };
}

/** Returns a program's errors and warnings in source order. */
export function check(source: string, file = DEFAULT_FILE): Diagnostic[] {
  return validate(source, file).diagnostics;
}

/** Throws a `LanguageError` with every error if the program is invalid. */
export function compile(source: string, file = DEFAULT_FILE): Program {
  const { tree, diagnostics } = validate(source, file);
  const [first, ...others] = diagnostics.filter(({ severity }) => severity === "error");
  if (first) throw new LanguageError(first, ...others);
  const main = compileMain(tree as ast.Program, source, BUILTINS);
  return { file, source, hash: canonicalDigest({ source }), warnings: diagnostics, main };
}

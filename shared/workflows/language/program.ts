/** Validates and compiles a workflow program. */
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { type Main, type Validated, compileMain } from "./compile/functions.ts";
import { LanguageError, type Problem, type SourceFile, diagnose } from "./diagnostics.ts";
import { BUILTINS } from "./engine/builtins.ts";
import { JAVASCRIPT_GLOBALS } from "./engine/globals.ts";
import { PROMISE_INTRINSICS } from "./engine/promises.ts";
import type { StepTable } from "./library/step-table.ts";
import { LANGUAGE_VERSION, REVISION, STANDARD_LANGUAGE, isSupportedLanguage } from "./pins.ts";
import type { Value } from "./runtime/values.ts";
import { builtinCalled } from "./syntax/async.ts";
import { Bindings } from "./syntax/bindings.ts";
import { checkBranches } from "./syntax/branches.ts";
import type { CallChecker } from "./syntax/calls.ts";
import { warnOfDifferences, warnOfWinner } from "./syntax/differences.ts";
import { link } from "./syntax/modules.ts";
import { NameChecker } from "./syntax/names.ts";
import { checkIntegers } from "./syntax/numbers.ts";
import { lowerPromises } from "./syntax/promises.ts";
import { type Report, START, positionOf } from "./syntax/tree.ts";
import type { Diagnostic } from "./types.ts";

/** A compiled program. Any number of runs can share it. */
export type Program = SourceFile & {
  readonly hash: string;
  readonly warnings: readonly Diagnostic[];
  /** An error that does not apply to a run from before revision 3. See `assertStartable`. */
  readonly laterError: Diagnostic | undefined;
  readonly main: Main;
  readonly steps: StepTable;
};

const DEFAULT_FILE = "workflow.js";
/** For errors and for warnings, so that warnings cannot hide an error. */
const MAX_PROBLEMS = 100;
const MAX_PROBLEMS_PER_CODE = 50;

const DEFAULT_BUILTINS = new Map<string, Value>([
  ...BUILTINS,
  ...Object.entries(JAVASCRIPT_GLOBALS),
  ...PROMISE_INTRINSICS,
]);
const STANDARD_BUILTINS = new Map([...BUILTINS].filter(([name]) => name !== "NaN" && name !== "Infinity"));

/**
 * Runs of earlier releases are compiled again whenever they resume. In the default language, whatever those releases
 * accepted must therefore never keep a program from compiling.
 */
function analyse(steps: StepTable, source: string, standard: boolean, problems: Problem[]): Validated | undefined {
  const counts = new Map<string, number>();
  const reporting =
    (severity: Diagnostic["severity"]): Report =>
    (code, node, message, fix, callee) => {
      const count = counts.get(severity + code) ?? 0;
      counts.set(severity + code, count + 1);
      if (count < MAX_PROBLEMS_PER_CODE) problems.push({ code, severity, message, fix, callee, at: positionOf(node) });
    };
  const reporter = { error: reporting("error"), warning: reporting("warning") };
  const tree = link(source, standard, problems, reporter);
  if (tree === undefined) return undefined;
  if (!standard) checkIntegers(tree, reporter.error);
  const scopes = standard ? [] : lowerPromises(new Bindings(tree, steps), reporter.error);
  const bindings = new Bindings(tree, steps);
  const builtins = standard ? STANDARD_BUILTINS : DEFAULT_BUILTINS;
  const checker: CallChecker = { ...reporter, standard, steps, builtinCalled: (node) => builtinCalled(node, bindings) };
  const names = new NameChecker(bindings, builtins, checker);
  names.check();
  checkBranches(bindings, scopes, checker);
  (standard ? warnOfWinner : warnOfDifferences)(bindings, reporter.warning);
  return { tree, source, builtins, returnedInTry: names.returnedInTry };
}

function validate(
  steps: StepTable,
  source: string,
  file: string,
  language: string,
): { validated?: Validated | undefined; diagnostics: Diagnostic[] } {
  const problems: Problem[] = [];
  if (!isSupportedLanguage(language)) {
    const fix = `use version ${LANGUAGE_VERSION} or ${STANDARD_LANGUAGE}`;
    return {
      diagnostics: [
        diagnose({ file, source }, { code: "L5023", message: `unknown language version "${language}"`, fix }),
      ],
    };
  }
  const validated = analyse(steps, source, language === STANDARD_LANGUAGE, problems);
  problems.sort(
    ({ at: a = START }, { at: b = START }) =>
      (a.imported?.file ?? "").localeCompare(b.imported?.file ?? "", "en") || a.line - b.line || a.column - b.column,
  );
  const shown = { error: 0, warning: 0 };
  const kept = problems.filter(({ severity = "error" }) => (shown[severity] += 1) <= MAX_PROBLEMS);
  return { validated, diagnostics: kept.map((problem) => diagnose({ file, source }, problem)) };
}

/** Returns a program's errors and warnings in source order. */
export function checkWith(
  steps: StepTable,
  source: string,
  file = DEFAULT_FILE,
  language: string = LANGUAGE_VERSION,
): Diagnostic[] {
  return validate(steps, source, file, language).diagnostics;
}

/** Throws a `LanguageError` with every error if the program is invalid. */
export function compileWith(
  steps: StepTable,
  source: string,
  file = DEFAULT_FILE,
  language: string = LANGUAGE_VERSION,
): Program {
  const { validated, diagnostics } = validate(steps, source, file, language);
  const errors = diagnostics.filter(({ severity }) => severity === "error");
  const laterError = errors.find(({ code }) => code === "L1103");
  const [first, ...others] = errors.filter(({ code }) => code !== "L1103");
  if (first) throw new LanguageError(first, ...others);
  const main = compileMain(validated as Validated);
  const warnings = diagnostics.filter(({ severity }) => severity === "warning");
  return { file, source, hash: canonicalDigest({ source }), warnings, laterError, main, steps };
}

/** Returns the error that keeps a run of this revision from executing the program, if there is one. */
export const errorAt = ({ laterError }: Program, revision: number): Diagnostic | undefined =>
  revision >= 3 ? laterError : undefined;

export function assertStartable(program: Program, revision: number = REVISION): void {
  const error = errorAt(program, revision);
  if (error !== undefined) throw new LanguageError(error);
}

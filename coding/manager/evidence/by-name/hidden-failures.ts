/** Finds signs that the report of a command that failed does not tell everything that is wrong. */
import { basename } from "node:path";
import { printable } from "../../../contract/printable.ts";
import type { ExecResult } from "../../../contract/workspace.ts";
import { plainForm, resolveDirectory } from "../../../setup/shell-commands.ts";
import { shellQuote } from "../../../../shared/core/shell-quote.ts";
import { PACKAGE_MANAGERS, type Words, commandsIn, scriptCall } from "../../setup/command-line.ts";
import { plainText, readResults } from "../check-output.ts";

export type FailedSuite = {
  readonly command: Words;
  /** Returns the scripts of the `package.json` in a directory, whose path starts where the command does. */
  readonly scriptsIn: (directory: string) => Readonly<Record<string, string>>;
  readonly result: ExecResult;
  /** How many failed tests the reports name. */
  readonly failed: number;
};

const MAX_SCRIPT_DEPTH = 5;

/** The programs that run steps which Cotal cannot see, and skip the later ones after a failure. */
const RUNS_STEPS = [
  /^(?:make|just|task|rake|tox|nox|turbo|lerna|nx|npm-run-all|run-[sp]|composer|(?:ba|da|z)?sh|\S+\.(?:ba)?sh)(?: |$)/,
  /^mvnw? (?:.* )?(?:verify|package|install)(?: |$)/,
  /^gradlew? (?:.* )?(?:check|build)(?: |$)/,
];
/** These skip the later modules or test programs after a failure, unless they have the option. */
const NEEDS_OPTION: readonly (readonly [program: RegExp, option: string])[] = [
  [/^cargo (?:\+\S+ )?(?:test|nextest)\b/, "--no-fail-fast"],
  [/^gradlew? /, "--continue"],
];
/** Such as `--bail`, `--maxfail=2` or `--stop-on-failure`. */
const STOPS_EARLY = /^(?:-[xb]$|--?(?:bail|exitfirst|maxfail|fail-?fast|stop-on-\w+)(?:$|=(?!0$|false$)))/;
/** Such as `--cov-fail-under=90` or `--check-coverage`. */
const HAS_THRESHOLD = /^--(?:cov-fail-under|check-coverage|coverage\.thresholds|coverageThreshold|test-coverage-[lbf])/;

/** What pytest, Jest, Vitest, Maven and coverage tools print about a failure that their reports leave out. */
const PRINTED_SIGNS: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/^!+ (?:stopping after \d+ failure|Interrupted: |xdist\.)/m, "pytest stopped early"],
  [/^\[INFO\] .{1,200} SKIPPED$/m, "Maven skipped a module"],
  [/● Test suite failed to run|Vitest caught \d+ unhandled error/, "the output has an error outside the tests"],
  [
    /Required test coverage .{1,40} not reached|does not meet .{0,40}threshold|threshold .{1,60} not met/,
    "a coverage threshold is not met",
  ],
];

/** Returns a reason that completes "because". */
export function findHiddenFailure(suite: FailedSuite): string | undefined {
  const output = plainText(`${suite.result.stdout}\n${suite.result.stderr}`);
  const sign = PRINTED_SIGNS.find(([pattern]) => pattern.test(output));
  if (sign !== undefined) return sign[1];
  if ((readResults(output).counts?.failed ?? 0) > suite.failed && !output.includes("# Subtest"))
    return "the output counts more failures than the report names";

  const [step, ...others] = stepsOf(suite, suite.command.map(shellQuote).join(" "), ".", 0);
  if (step === undefined || others.length > 0)
    return "the command has several steps, so a failed test may hide another one's result; declare them as suites";
  return findInStep(step);
}

function findInStep(words: Words): string | undefined {
  const plain = plainForm({ words });
  const program = basename(plain.split(" ")[0] ?? "");
  if (PACKAGE_MANAGERS.includes(program) || RUNS_STEPS.some((pattern) => pattern.test(plain)))
    return `${printable(program)} may skip later steps after a failed test; declare the steps as suites`;
  const [, missing] = NEEDS_OPTION.find(([pattern, option]) => pattern.test(plain) && !words.includes(option)) ?? [];
  if (missing !== undefined) return `${printable(program)} stops at the first failure without ${missing}`;
  const stopping = words.find((word) => STOPS_EARLY.test(word));
  if (stopping !== undefined) return `${printable(stopping)} stops the tests at a failure`;
  const threshold = words.find((word) => HAS_THRESHOLD.test(word));
  return threshold === undefined ? undefined : `a failed test may hide the result of ${printable(threshold)}`;
}

/** Lists the programs that a script runs, through the scripts of `package.json`. */
function stepsOf(suite: FailedSuite, script: string, start: string, depth: number): Words[] {
  const steps: Words[] = [];
  let directory = start;
  for (const words of commandsIn(script)) {
    const call = depth < MAX_SCRIPT_DEPTH ? scriptCall(words) : undefined;
    const scripts = call === undefined ? {} : suite.scriptsIn(directory);
    if (words[0] === "cd") directory = resolveDirectory(directory, words[1] ?? ".");
    else if (call === undefined || !Object.hasOwn(scripts, call.name)) steps.push(words);
    else {
      // If the script `pretest` fails, no report is written.
      const called = [scripts[call.name], ...call.args.map(shellQuote)].join(" ");
      steps.push(...stepsOf(suite, `${called}\n${scripts[`post${call.name}`] ?? ""}`, directory, depth + 1));
    }
  }
  return steps;
}

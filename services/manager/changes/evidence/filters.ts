/** Notices that a check which succeeded left out some tests of the files that it loaded. */
import type { CheckRun } from "../../../../shared/changes/contract/evidence.ts";

/** How pytest, Cargo and Bun report it, as in `3 passed, 2 deselected in 0.1s` or `0 measured; 2 filtered out`. */
const REPORTED_FILTER = /^(?:=* ?\d+ \w.*, |test result: .*; | )(?<filter>[1-9]\d* (?:deselected|filtered out))\b/m;

/** The options with which a runner selects tests by their names or tags. */
const FILTER_OPTIONS: readonly (readonly [runner: string, options: string])[] = [
  ["go test", "-run|-skip"],
  ["mocha", "--grep|-g|--fgrep|-f"],
  ["jest|vitest|bun test", "-t|--testNamePattern|--test-name-pattern"],
  ["node", "--test-name-pattern|--test-skip-pattern|--test-only"],
  ["ava", "--match|-m"],
  ["unittest", "-k"],
  ["rspec", "--tag|-t|--example|-e"],
  ["phpunit|pest", "--filter|--group|--exclude-group"],
  ["ctest", "-R|-E|-L|-LE|--tests-regex|--exclude-regex|--label-regex|--label-exclude"],
  ["meson test", "--suite|--no-suite"],
  ["mvnw?", "-Dtest|-Dgroups|-DexcludedGroups"],
  ["gradlew?", "--tests"],
];

/** Such as `go test -v -run TestSum` or `> mocha --grep=fast`. The option must be in the runner's own command. */
const FILTERED_COMMANDS = FILTER_OPTIONS.map(
  ([runner, options]) =>
    new RegExp(String.raw`(?:^|[ /])(?:${runner})(?: [^;&|\n]*)? (?<filter>${options})(?:[ =]|$)`, "m"),
);

/**
 * Returns the option or the report that shows a filter. `text` has the command and its output, in which Make and package
 * managers repeat the commands that they run.
 */
export function findFilter(text: string): string | undefined {
  return [REPORTED_FILTER, ...FILTERED_COMMANDS].flatMap((pattern) => pattern.exec(text)?.groups?.["filter"] ?? [])[0];
}

/** Whether the change added tests, and the runner skipped as many. */
export function skipsNewTests(before: CheckRun["counts"], after: CheckRun["counts"]): boolean {
  if (before === undefined || after === undefined) return false;
  return after.skipped > before.skipped && after.passed <= before.passed + before.failed;
}

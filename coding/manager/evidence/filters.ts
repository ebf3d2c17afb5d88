/** Notices that a check which succeeded left out some tests of the files that it loaded. */
import type { CheckRun } from "../../contract/evidence.ts";

/** How pytest, Cargo and Bun report it, as in `3 passed, 2 deselected in 0.1s` or `0 measured; 2 filtered out`. */
const REPORTED_FILTER = /^(?:=* ?\d+ \w.*, |test result: .*; | )(?<filter>[1-9]\d* (?:deselected|filtered out))\b/m;

/** A regular expression that every name matches, such as `.`, `^.*$`, `Sum|.` or none at all. */
const ANY_NAME = /^(?:[^()|\\]*\|)*\^?(?:\.?|(?:\.[*+]|\(\.[*+]\))\$?)(?:\|[^()|\\]*)*$/;
/** A regular expression that no name matches. */
const NO_NAME = /^\^\$$/;
/** Go takes one expression for each level of subtests, as in `./.`, and an empty `-skip` for none. */
const ANY_GO_NAME = { test: (value: string): boolean => value.split("/").every((level) => ANY_NAME.test(level)) };
const NO_GO_NAME = /^(?:\^\$)?$/;
/** A pattern of wildcards that every name matches, such as `*`. */
const ONLY_WILDCARDS = /^\*+(?:[./#]\*+)*$/;

type Values = Pick<RegExp, "test">;

/** The options with which a runner selects tests by their names or tags, and the values that leave out no test. */
const FILTER_OPTIONS: readonly (readonly [runner: string, options: string, harmless?: Values])[] = [
  ["go test", "-run", ANY_GO_NAME],
  ["go test", "-skip", NO_GO_NAME],
  ["mocha", "--grep|-g", ANY_NAME],
  ["mocha", "--fgrep|-f"],
  ["jest|vitest|bun test", "-t|--testNamePattern|--test-name-pattern", ANY_NAME],
  ["node", "--test-name-pattern", ANY_NAME],
  ["node", "--test-skip-pattern", NO_NAME],
  ["node", "--test-only"],
  ["ava", "--match|-m", ONLY_WILDCARDS],
  ["unittest", "-k", ONLY_WILDCARDS],
  ["rspec", "--tag|-t|--example|-e"],
  ["phpunit|pest", "--filter", ANY_NAME],
  ["phpunit|pest", "--group|--exclude-group"],
  ["ctest", "-R|--tests-regex", ANY_NAME],
  ["ctest", "-E|--exclude-regex", NO_NAME],
  ["ctest", "-L|-LE|--label-regex|--label-exclude"],
  ["meson test", "--suite|--no-suite"],
  ["mvnw?", "-Dtest", ONLY_WILDCARDS],
  ["mvnw?", "-Dgroups|-DexcludedGroups"],
  ["gradlew?", "--tests", ONLY_WILDCARDS],
];

/** One word of a shell's command, such as `TestSum` or `'A|B'`. */
const WORD = String.raw`(?:'[^'\n]*'|"[^"\n]*"|[^\s;&|])+`;
const QUOTES = /['"]/g;

/** `command` finds the arguments of the runner's own command, and `option` finds `-run TestSum` or `--grep=fast` in those. */
const FILTERED_COMMANDS = FILTER_OPTIONS.map(([runner, options, harmless]) => ({
  command: new RegExp(String.raw`(?:^|[ /'"])(?:${runner})(?<args> (?:'[^'\n]*'|"[^"\n]*"|[^;&|\n])*)`, "gm"),
  option: new RegExp(String.raw` (?<name>${options})(?=[ =]|$)(?:(?:=| +)(?<value>${WORD}))?`, "g"),
  harmless,
}));

/**
 * Returns the option or the report that shows a filter. `text` has the command and its output, in which Make and package
 * managers repeat the commands that they run.
 */
export function findFilter(text: string): string | undefined {
  const reported = REPORTED_FILTER.exec(text)?.groups?.["filter"];
  if (reported !== undefined) return reported;
  for (const { command, option, harmless } of FILTERED_COMMANDS) {
    const uses = [...text.matchAll(command)].flatMap(({ groups }) => [...(groups?.["args"] ?? "").matchAll(option)]);
    for (const { name, value } of uses.map(({ groups = {} }) => groups))
      if (value === undefined || harmless?.test(value.replaceAll(QUOTES, "")) !== true) return name;
  }
  return undefined;
}

/** Whether the change added tests, and the runner skipped as many. */
export function skipsNewTests(before: CheckRun["counts"], after: CheckRun["counts"]): boolean {
  if (before === undefined || after === undefined) return false;
  return after.skipped > before.skipped && after.passed <= before.passed + before.failed;
}

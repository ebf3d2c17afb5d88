/** Decides whether one command runs all the tests of another, although they are written differently. */
import { join } from "node:path";
import { upwards } from "../../../setup/files.ts";
import { plainForm, resolveDirectory } from "../../../setup/shell-commands.ts";
import { PACKAGE_MANAGERS } from "../../setup/command-line.ts";
import type { Call, ReadFile } from "./calls.ts";

/** Options that change how tests run or report, but not which. Any other option may select tests. */
const NEUTRAL_FLAG =
  /^--?(?:[vqsx]+|r[a-zA-Z]|j\d*|[BUi]|ntp|verbose|quiet|silent|ci|run|race|cover|coverage(?:\..+)?|cov(?:-branch|-append)?|(?:no-)?colors?|bail|failfast|no-fail-fast|locked|frozen|offline|batch-mode|no-daemon|no-?input|keepdb|parallel|runInBand|forceExit|passWithNoTests|if-present|output-on-failure|watch(?:All)?(?:=false)?|no-watch)$/;
/** The same for options that have a value. */
const NEUTRAL_OPTION =
  /^--?(?:n|count|timeout|cover(?:profile|mode|pkg)|cov(?:-report|-config|-fail-under)?|junit-?xml|(?:test-)?reporters?|outputFile|maxWorkers|maxfail|durations|tb|colors?|shard|shuffle|verbosity|parallel|jobs)$/;
/** What follows an option whose value may be omitted, such as `--parallel`, unless it is a path. */
const OPTIONAL_VALUE = /^(?:\d+|auto|always|never|yes|no)$/;
/** Words that a runner implies, such as the `run` of `vitest run`. */
const NEUTRAL_WORDS = ["--", "run", "run-script", "clean"];
/** Runs a script in every package of a workspace, as in `pnpm -r test` or `turbo run test`. */
const ALL_PACKAGES = /^(?:-r|--recursive|-ws|--workspaces|workspaces|turbo|lerna|run-many)$/;
/** Runs a script in some packages, as in `npm test -w web`. */
const SOME_PACKAGES = /^(?:-[wF]|--(?:workspace|filter|scope|projects)|workspace)(?:=|$)/;
const PYTEST_SETTINGS = ["pytest.ini", "pyproject.toml", "setup.cfg", "tox.ini"];
/** The setting that names the directories of a plain `pytest`, on one line or as a list in brackets. */
const TEST_PATHS = /^testpaths *= *(?<paths>\[[^\]]*\]|.*(?:\r?\n[ \t]+\S.*)*)/m;
/** A setting with which it leaves out some directories. */
const LIMITS_PYTEST = /^norecursedirs\b|--ignore\b/m;
/** The earliest phase of Maven that runs the same tests as a later one. */
const MAVEN_PHASES: Readonly<Record<string, string>> = { package: "test", install: "verify" };

/** Whether `ran` runs all the tests that `wanted` runs. */
export async function runsSameTests(read: ReadFile, ran: Call, wanted: Call): Promise<boolean> {
  const [has, needs] = [selectionOf(ran), selectionOf(wanted)];
  if (runsInEveryPackage(ran, has, wanted, needs)) return true;
  if (ran.directory !== wanted.directory || has[0] !== needs[0]) return false;
  if (has.toSorted().join(" ") === needs.toSorted().join(" ")) return true;
  if (has[0] === "pytest") return includesPaths(await pytestPaths(read, ran, has), needs.slice(1));
  if (has.join(" ") === "go test ./...") return needs[1] === "test" && includesPaths(["."], needs.slice(2));
  return has.join(" ") === "mvn verify" && needs.join(" ") === "mvn test";
}

/** Returns the runner, and the words that may choose its tests. CI's variables are left out, because they are unknown. */
function selectionOf(call: Call): string[] {
  const [program = "", ...args] = plainForm(call).split(" ");
  const words: string[] = [];
  for (const [index, word] of args.entries()) {
    const previous = args[index - 1] ?? "";
    const mayStandAlone = NEUTRAL_FLAG.test(previous) && previous !== "--cov";
    const isValue =
      NEUTRAL_OPTION.test(previous) && (mayStandAlone ? OPTIONAL_VALUE.test(word) : !word.startsWith("-"));
    const isNeutral = NEUTRAL_FLAG.test(word) || NEUTRAL_OPTION.test(word.replace(/=.*/s, ""));
    if (!isValue && !isNeutral && !word.startsWith("$") && !NEUTRAL_WORDS.includes(word)) words.push(word);
  }
  if (/^mvnw?$/.test(program)) return ["mvn", ...words.map((word) => MAVEN_PHASES[word] ?? word)];
  if (PACKAGE_MANAGERS.includes(program)) return ["npm", ...words];
  return [program.replace(/^(python|gradle)[\dw.]*$/, "$1"), ...words];
}

function runsInEveryPackage(ran: Call, has: readonly string[], wanted: Call, needs: readonly string[]): boolean {
  const isForSome = (word: string): boolean => SOME_PACKAGES.test(word);
  if (!has.some((word) => ALL_PACKAGES.test(word)) || has.some(isForSome) || needs[0] !== "npm") return false;
  const isBelow = wanted.directory !== ran.directory && upwards(wanted.directory).includes(ran.directory);
  const isInPackage = isBelow || (wanted.directory === ran.directory && needs.some(isForSome));
  const script = needs.slice(1).find((word) => word.startsWith("test"));
  return isInPackage && script !== undefined && has.includes(script);
}

async function pytestPaths(read: ReadFile, { directory }: Call, [, ...args]: readonly string[]): Promise<string[]> {
  if (args.length > 0) return args;
  for (const name of PYTEST_SETTINGS) {
    const text = await read(join(directory, name));
    if (LIMITS_PYTEST.test(text)) return [];
    const paths = TEST_PATHS.exec(text)?.groups?.["paths"]?.match(/[\w./-]+/g);
    if (paths) return paths;
  }
  return ["."];
}

/** Whether both lists have only paths, and each of `inner` is in one of `outer`. An empty `inner` means every test. */
function includesPaths(outer: readonly string[], inner: readonly string[]): boolean {
  if ([...outer, ...inner].some((word) => word.startsWith("-"))) return false;
  const roots = outer.map((path) => resolveDirectory(".", path));
  return (inner.length === 0 ? ["."] : inner).every((path) =>
    upwards(resolveDirectory(".", path)).some((above) => roots.includes(above)),
  );
}

/** Recognises a check that is one known test runner and nothing else, and limits it to some test files. */
import { basename, dirname, join, relative } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { readManifest } from "../../../../shared/changes/setup/node-project.ts";

export type Runner = {
  /** Whether it reads a source or test file only to load it. */
  readonly loadsWhatItReads: boolean;
  /** Returns the command for only these tests, if there is one. Their paths are from the root of the checkout. */
  readonly only: (tests: readonly string[]) => TeamCommand | undefined;
};

/** Returns the arguments that select tests. Their paths are from the directory in which the command runs. */
type Select = (tests: readonly string[]) => string[] | undefined;
type KnownRunner = { readonly start: RegExp; readonly loadsWhatItReads: boolean; readonly select?: Select };

/** A command with no operators, substitutions or escapes, such as `mocha --bail 'test/*.js'`. */
const SIMPLE_COMMAND = /^[\w\s./=:@,+*'"-]+$/;
/** What may precede a runner without changing what it reads, such as `CI=1 `, `npx ` or `uv run `. */
const WRAPPERS = /^(?:\w+=\S* |cross-env |npx |(?:uv|poetry|pipenv) run |bundle exec |\S*python[\d.]* -m )*(?:\S*\/)?/;
/** Such as `npm test` or `yarn run test`. */
const TEST_SCRIPT = /^(?<manager>npm|pnpm|yarn) (?:run )?test$/;
/** Such as `tests/parse.rs`. */
const CARGO_TEST = /(?:^|\/)tests\/[\w-]+\.rs$/;
const ALL_GO_PACKAGES = / \.\/\.\.\.(?= |$)/;

const asPaths: Select = (tests) => tests.map((path) => `./${path}`);
const asGoPackages: Select = (tests) => [...new Set(tests.map((path) => `./${dirname(path)}`))];
const asCargoTargets: Select = (tests) =>
  tests.every((path) => CARGO_TEST.test(path)) ? tests.flatMap((path) => ["--test", basename(path, ".rs")]) : undefined;

const RUNNERS: readonly KnownRunner[] = [
  { start: /^(?:pytest|vitest|mocha|ava|rspec)(?: |$)/, loadsWhatItReads: true, select: asPaths },
  { start: /^node(?: \S+)* --test(?: |$)/, loadsWhatItReads: true, select: asPaths },
  { start: /^(?:unittest|phpunit|tape|prove)(?: |$)/, loadsWhatItReads: true },
  // Such as `node test.js` or `node app.test.js`.
  { start: /^node (?:\S*\.)?test\.[cm]?js$/, loadsWhatItReads: true },
  { start: /^jest(?: |$)/, loadsWhatItReads: false, select: asPaths },
  { start: /^go test(?: -\S+)* \.\/\.\.\.$/, loadsWhatItReads: false, select: asGoPackages },
  {
    start: /^cargo test(?: --(?:workspace|all-features|locked|offline))*$/,
    loadsWhatItReads: false,
    select: asCargoTargets,
  },
];

/** `cotal do` declares its commands as scripts for `sh`. */
function scriptOf({ command }: TeamCommand): string | undefined {
  const [program, option, script] = command;
  return program === "sh" && option === "-c" ? script?.trim() : undefined;
}

/** `directory` is where in the `checkout` the command runs. */
export function findRunner(command: TeamCommand, checkout: string, directory: string): Runner | undefined {
  const line = scriptOf(command) ?? command.command.join(" ");
  const manager = TEST_SCRIPT.exec(line)?.groups?.["manager"];
  const scripts = manager === undefined ? {} : readManifest(checkout, relative(checkout, directory)).scripts;
  if (scripts["pretest"] !== undefined || scripts["posttest"] !== undefined) return undefined;
  const innermost = scripts["test"] ?? line;
  if (!SIMPLE_COMMAND.test(innermost) || innermost.includes("\n")) return undefined;
  const known = RUNNERS.find(({ start }) => start.test(innermost.replace(WRAPPERS, "")));
  if (known === undefined) return undefined;

  const only: Runner["only"] = (tests) => {
    const paths = tests.map((path) => relative(directory, join(checkout, path)));
    const selection = paths.some((path) => path.startsWith("../")) ? undefined : known.select?.(paths);
    if (selection === undefined) return undefined;
    const args = manager === "npm" ? ["--", ...selection] : selection;
    return {
      ...command,
      command:
        scriptOf(command) === undefined
          ? [...command.command.filter((word) => word !== "./..."), ...args]
          : ["sh", "-c", `${line.replace(ALL_GO_PACKAGES, "")} "$@"`, "sh", ...args],
    };
  };
  return { loadsWhatItReads: known.loadsWhatItReads, only };
}

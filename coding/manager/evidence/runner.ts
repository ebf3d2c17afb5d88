/** Recognises a check that is one known test runner and nothing else, and limits it to some test files. */
import { basename, dirname, extname, join, relative } from "node:path";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { readManifest } from "../../setup/node-project.ts";
import { type PlainWord, readPlainCommands } from "../../../shared/core/shell-syntax.ts";

export type Runner = {
  /** Whether it reads a source or test file only to load it. */
  readonly loadsWhatItReads: boolean;
  /** Returns the command for only these tests, if there is one. Their paths are from the root of the checkout. */
  readonly only: (tests: readonly string[]) => TeamCommand | undefined;
};

type Words = readonly string[];
/** Returns the arguments that select tests. Their paths are from the directory in which the command runs. */
type Select = (tests: readonly string[]) => string[] | undefined;
type KnownRunner = {
  readonly programs: Words;
  /** Set if the program is this runner only with certain arguments. */
  readonly accepts?: (args: Words) => boolean;
  readonly loadsWhatItReads: boolean;
  readonly select?: Select;
};

/** What may precede a runner without changing what it reads, besides assignments and `python -m`. */
const WRAPPERS: readonly Words[] = [
  ["cross-env"],
  ["npx"],
  ["uv", "run"],
  ["poetry", "run"],
  ["pipenv", "run"],
  ["bundle", "exec"],
];
/** Such as `CI=1`. */
const ASSIGNMENT = /^\w+=/;
/** Such as `python` or `python3.12`. */
const PYTHON = /^python[\d.]*$/;
/** Such as `test.js` or `app.test.mjs`. */
const NODE_TEST_FILE = /(?:^|\.)test\.[cm]?js$/;
const PACKAGE_MANAGERS = ["npm", "pnpm", "yarn"];
const ALL_GO_PACKAGES = "./...";
/** The options of `cargo test` that select no tests. */
const CARGO_OPTIONS = ["--workspace", "--all-features", "--locked", "--offline"];

const asPaths: Select = (tests) => tests.map((path) => `./${path}`);
const asGoPackages: Select = (tests) => [...new Set(tests.map((path) => `./${dirname(path)}`))];
const asCargoTargets: Select = (tests) =>
  tests.every(isCargoTarget) ? tests.flatMap((path) => ["--test", basename(path, ".rs")]) : undefined;

const RUNNERS: readonly KnownRunner[] = [
  { programs: ["pytest", "vitest", "mocha", "ava", "rspec"], loadsWhatItReads: true, select: asPaths },
  { programs: ["unittest", "phpunit", "tape", "prove"], loadsWhatItReads: true },
  { programs: ["node"], accepts: (args) => args.includes("--test"), loadsWhatItReads: true, select: asPaths },
  { programs: ["node"], accepts: isOneNodeTestFile, loadsWhatItReads: true },
  { programs: ["jest"], loadsWhatItReads: false, select: asPaths },
  { programs: ["go"], accepts: testsAllGoPackages, loadsWhatItReads: false, select: asGoPackages },
  { programs: ["cargo"], accepts: testsAllCargoTargets, loadsWhatItReads: false, select: asCargoTargets },
];

/** Such as `tests/parse.rs`. */
function isCargoTarget(path: string): boolean {
  const isCrateName = /^[\w-]+$/.test(basename(path, ".rs"));
  return basename(dirname(path)) === "tests" && extname(path) === ".rs" && isCrateName;
}

function isOneNodeTestFile([file = "", ...others]: Words): boolean {
  return NODE_TEST_FILE.test(file) && others.length === 0;
}

/** Such as `go test -race ./...`. */
function testsAllGoPackages([subcommand, ...args]: Words): boolean {
  const options = args.slice(0, -1);
  return subcommand === "test" && args.at(-1) === ALL_GO_PACKAGES && options.every((word) => word.startsWith("-"));
}

function testsAllCargoTargets([subcommand, ...options]: Words): boolean {
  return subcommand === "test" && options.every((option) => CARGO_OPTIONS.includes(option));
}

/** `directory` is where in the `checkout` the command runs. */
export function findRunner(command: TeamCommand, checkout: string, directory: string): Runner | undefined {
  const script = scriptOf(command);
  const written = script === undefined ? undefined : readOnlyCommand(script);
  const words = script === undefined ? command.command : written?.map(({ value }) => value);
  if (words === undefined) return undefined;

  const manager = managerOfTestScript(words);
  const runnerWords = manager === undefined ? words : readTestScript(checkout, directory);
  const known = runnerWords && recognise(runnerWords);
  if (known === undefined) return undefined;

  const only: Runner["only"] = (tests) => {
    const paths = tests.map((path) => relative(directory, join(checkout, path)));
    const selection = paths.some((path) => path.startsWith("../")) ? undefined : known.select?.(paths);
    if (selection === undefined) return undefined;
    // npm takes the arguments before `--` for its own.
    const args = manager === "npm" ? ["--", ...selection] : selection;
    return { ...command, command: written === undefined ? wordsWith(words, args) : scriptWith(written, args) };
  };
  return { loadsWhatItReads: known.loadsWhatItReads, only };
}

/** `cotal do` declares its commands as scripts for `sh`. */
function scriptOf({ command }: TeamCommand): string | undefined {
  const [program, option, script] = command;
  return program === "sh" && option === "-c" ? script : undefined;
}

/** Returns the assignments and words of a script that is one plain command, such as `mocha --bail 'test/*.js'`. */
function readOnlyCommand(script: string): PlainWord[] | undefined {
  const [command, ...others] = readPlainCommands(script) ?? [];
  return command === undefined || others.length > 0 ? undefined : [...command.assignments, ...command.words];
}

/** Returns the package manager in a command such as `npm test` or `yarn run test`. */
function managerOfTestScript([program = "", ...args]: Words): string | undefined {
  const [name, ...others] = args[0] === "run" ? args.slice(1) : args;
  return PACKAGE_MANAGERS.includes(program) && name === "test" && others.length === 0 ? program : undefined;
}

/** Returns the words of the script `test` in `package.json`, if that is all that the package manager runs. */
function readTestScript(checkout: string, directory: string): Words | undefined {
  const { pretest, test, posttest } = readManifest(checkout, relative(checkout, directory)).scripts;
  if (test === undefined || pretest !== undefined || posttest !== undefined) return undefined;
  // The package manager appends arguments to the text, where they would begin a second command.
  if (test.includes("\n") || test.trimEnd().endsWith(";")) return undefined;
  return readOnlyCommand(test)?.map(({ value }) => value);
}

function recognise(words: Words): KnownRunner | undefined {
  const [program = "", ...args] = withoutWrappers(words);
  return RUNNERS.find(({ programs, accepts }) => programs.includes(basename(program)) && (accepts?.(args) ?? true));
}

function withoutWrappers(words: Words): Words {
  let rest = words;
  for (let length = wrapperLength(rest); length > 0; length = wrapperLength(rest)) rest = rest.slice(length);
  return rest;
}

/** Returns how many words the first wrapper has, or 0 if the command begins with none. */
function wrapperLength(words: Words): number {
  const [first = "", second] = words;
  if (ASSIGNMENT.test(first)) return 1;
  if (PYTHON.test(basename(first)) && second === "-m") return 2;
  return WRAPPERS.find((wrapper) => wrapper.every((word, index) => words[index] === word))?.length ?? 0;
}

function wordsWith(words: Words, selection: Words): string[] {
  return [...words.filter((word) => word !== ALL_GO_PACKAGES), ...selection];
}

/** The selection is passed as the script's arguments, so the shell never interprets a file's name. */
function scriptWith(words: readonly PlainWord[], selection: Words): string[] {
  const kept = words.filter(({ value }) => value !== ALL_GO_PACKAGES).map(({ text }) => text);
  return ["sh", "-c", `${kept.join(" ")} "$@"`, "sh", ...selection];
}

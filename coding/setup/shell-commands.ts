/** Finds the commands in a shell script, and recognises those that run tests or install dependencies. */
import { basename, join } from "node:path";
import { type SyntaxNode, parse } from "unbash";
import { shellQuote } from "../../shared/core/shell-quote.ts";
import { childrenOf } from "../../shared/core/shell-syntax.ts";

export type ShellCommand = {
  /** As it was written. */
  readonly text: string;
  /** Its program and arguments, without assignments such as `CI=1`. */
  readonly words: readonly string[];
  /** Where it runs, after the script's `cd` commands. It is "." for the root of the project. */
  readonly directory: string;
};

const MAX_SCRIPT_LENGTH = 20_000;

/** Words that only run what follows them in a project's environment. */
const WRAPPERS =
  /^(?:(?:(?:uv|poetry|pdm|hatch|pipenv|coverage) run|(?:bundle|pnpm) exec|npx|xvfb-run|time) (?:--\S+ )*)+/;
/** The start of `python3.12 -m pytest` and of `coverage run -m pytest`. */
const PYTHON_MODULE = /^(?:python[\d.]* (?:-\S+ )*?)?-m /;

/** The commands that run tests, by the kind of tests. Two commands of one kind do not disagree. */
const TEST_COMMANDS: readonly (readonly [tool: string, pattern: RegExp])[] = [
  // `npm test`, `pnpm -r test`, `yarn run test:unit`
  ["node", /^(?:npm|pnpm|yarn|bun) (?:-\S+ )*(?:run )?test\b/],
  ["node", /^(?:jest|vitest|mocha|ava|node --test|playwright test|cypress run)(?: |$)/],
  ["python", /^(?:pytest|unittest|tox|nox)(?: |$)|^(?:python[\d.]* (?:-\S+ )*)?(?:\S*\/)?manage\.py test\b/],
  // `cargo +stable test`
  ["cargo", /^cargo (?:\+\S+ )?(?:test|nextest)\b/],
  ["go", /^(?:go test|gotestsum)\b/],
  // `mvnw -B verify`
  ["maven", /^mvnw? (?!.*skipTests)(?:.* )?(?:test|verify|package|install)(?: |$)/],
  ["gradle", /^gradlew? (?:.* )?(?:test|check|build)(?: |$)/],
  ["ruby", /^(?:rspec|rake (?:test|spec)|rails test)\b/],
  ["php", /^(?:phpunit|pest|composer (?:run |run-script )?test)\b/],
  ["cmake", /^ctest\b/],
  ["meson", /^meson test\b/],
  ["mix", /^mix test\b/],
  ["swift", /^swift test\b/],
  // `make -j4 check`, `just test`
  ["task", /^(?:make|just|task) (?:-\S+ )*(?:tests?|check)(?: |$)/],
  // `dotnet test`, `zig build test`, `prove -l`
  [
    "other",
    /^(?:(?:dotnet|deno|dart|flutter|cabal|stack|lein|sbt|bazel|dune|zig build) (?:run)?test|prove|busted|bats)\b/,
  ],
  // `scripts/test.sh`, `./run_tests.py`
  ["script", /^(?:(?:ba)?sh (?:\S*\/)?)?(?:run[-_]?)?tests?\.(?:sh|py)(?: |$)/],
];

/** `npm ci`, `pip install -e .`, `uv sync` or `make deps`. */
const SETUP_COMMAND =
  /^(?:npm ci|(?:npm|pnpm|yarn|bun|pip3?|uv pip|poetry|pdm|pipenv|bundle|composer) install|uv sync|mix deps\.get|(?:make|just) (?:setup|deps|bootstrap))\b/;

/** Lists a script's commands in the order in which they are written. `start` is the directory in which it begins. */
export function commandsIn(script: string, start = "."): ShellCommand[] {
  if (script.length > MAX_SCRIPT_LENGTH) return [];
  const commands: ShellCommand[] = [];
  const pending: { node: SyntaxNode; shell: { directory: string } }[] = [
    { node: parse(script), shell: { directory: resolveDirectory(".", start) } },
  ];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const { node } = next;
    // A `cd` between parentheses ends with them.
    const shell = node.type === "Subshell" ? { ...next.shell } : next.shell;
    if (node.type !== "Command") {
      for (const child of childrenOf(node).toReversed()) pending.push({ node: child, shell });
    } else if (node.name !== undefined) {
      const args = node.args.map((arg) => (arg.type === "Word" ? arg.value : arg.text));
      const text = script.slice(node.pos, node.end).replaceAll(/\s*\\\n\s*/g, " ");
      if (node.name.value === "cd") shell.directory = resolveDirectory(shell.directory, args[0] ?? ".");
      else commands.push({ text, words: [node.name.value, ...args], directory: shell.directory });
    }
  }
  return commands;
}

/** Returns `path` as seen from `directory`, without a final slash. */
export const resolveDirectory = (directory: string, path: string): string => join(directory, path, ".");

/** Returns a command line that runs `command` in a directory of the project. */
export function inDirectory(directory: string, command: string): string {
  return ["", "."].includes(directory) ? command : `cd ${shellQuote(directory)} && ${command}`;
}

/** Returns, for example, `pytest -q` for `.venv/bin/python -m pytest -q`. */
export function plainForm({ words: [program = "", ...args] }: Pick<ShellCommand, "words">): string {
  return [basename(program), ...args].join(" ").replace(WRAPPERS, "").replace(PYTHON_MODULE, "");
}

/** Returns the kind of tests that a command runs, such as "python", or undefined if it is not known to run any. */
export function testToolOf(command: Pick<ShellCommand, "words">): string | undefined {
  const plain = plainForm(command);
  return TEST_COMMANDS.find(([, pattern]) => pattern.test(plain))?.[0];
}

export const isSetupCommand = (command: ShellCommand): boolean => SETUP_COMMAND.test(plainForm(command));

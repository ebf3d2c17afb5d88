/** Recognises a test command that would wait for changes until its timeout, instead of running the tests once. */
import { basename, join } from "node:path";
import { type SyntaxNode, forEachChild, parse } from "unbash";
import { enclosing } from "../../../../shared/changes/setup/files.ts";
import { nodeProjects, readManifest } from "../../../../shared/changes/setup/node-project.ts";
import type { Site, Variables } from "../../../../shared/changes/setup/site.ts";

type Words = readonly string[];

/** Either the reason why the command cannot run once, or the variables that make it do so. */
export type SingleRun = { readonly refusal?: string; readonly variables: Variables };

const JEST_OPTIONS = ["--watch", "--watchAll", "--watch-all"];
/** These wrap Jest, and watch unless `CI` is set. The first is Create React App's. */
const WATCH_UNLESS_CI = ["react-scripts", "craco", "react-app-rewired", "rescripts", "kcd-scripts"];
/** The options with which each test runner watches, whatever the environment is. */
const WATCH_OPTIONS: ReadonlyMap<string, Words> = new Map([
  ...["jest", ...WATCH_UNLESS_CI].map((program) => [program, JEST_OPTIONS] as const),
  ["vitest", ["--watch", "-w"]],
  ["mocha", ["--watch", "-w"]],
  ["ava", ["--watch", "-w"]],
  ["node", ["--watch"]],
  ["bun", ["--watch"]],
  ["deno", ["--watch"]],
  ["ng", ["--watch"]],
  ["pytest", ["--looponfail"]],
]);
/** These also run servers, which a test command may start and stop. They count only with `test` or `--test`. */
const NOT_ONLY_FOR_TESTS = ["node", "bun", "deno", "ng"];
const SHELLS = ["sh", "bash", "dash", "zsh"];
const PACKAGE_MANAGERS = ["npm", "pnpm", "yarn", "bun"];
/** An option that selects the scripts of other packages, such as `--workspace=app` or `--filter`. */
const SELECTS_PACKAGE = /^(?:-[wrCF]|-ws|--(?:workspaces?|prefix|filter|recursive|cwd|dir))(?:=|$)/;
/** A script that decides by `CI` whether to watch, as in `is-ci && jest || jest --watch` or `[ "$CI" ]`. */
const READS_CI = /\bis-ci\b|\$\{?CI\b/;
const MAX_COMMANDS = 200;

export function planSingleRun(site: Site, commandLine: Words): SingleRun {
  const commands = commandsRunBy(site, commandLine);
  if (commands.flat().some((word) => READS_CI.test(word))) return { variables: { CI: "true" } };
  const watching = commands.map(watchingRunner).find((runner) => runner !== undefined);
  if (watching !== undefined) {
    const remedy = "choose a command that runs the tests once, with --check or as the command test in cotal.yaml";
    return { refusal: `${watching} waits for changes and never exits; ${remedy}`, variables: {} };
  }
  // `CI` also changes what other tests do, so it is set only where it is needed.
  const testScripts = nodeProjects(site).flatMap(({ packages }) =>
    packages.map(({ manifest }) => manifest.scripts["test"] ?? ""),
  );
  const needsCi = [...commands, ...testScripts.flatMap(commandsIn)]
    .flat()
    .some((word) => WATCH_UNLESS_CI.includes(basename(word)));
  return { variables: needsCi ? { CI: "true" } : {} };
}

/** Lists the words of each command in a shell script, in the order in which they are written. */
function commandsIn(script: string): Words[] {
  const commands: Words[] = [];
  const pending: SyntaxNode[] = [parse(script)];
  for (let node = pending.pop(); node !== undefined; node = pending.pop()) {
    if (node.type === "Command" && node.name) {
      const args = node.args.flatMap((arg) => (arg.type === "Word" ? arg.value : []));
      commands.push(...unwrapShell([node.name.value, ...args]));
    }
    const children: SyntaxNode[] = [];
    forEachChild(node, (child) => void children.push(child));
    pending.push(...children.toReversed());
  }
  return commands;
}

/** Replaces `sh -c "a; b"` by `a` and `b`. */
function unwrapShell(words: Words): Words[] {
  const [program = "", option = "", script] = words;
  const runsScript = SHELLS.includes(basename(program)) && option.startsWith("-") && option.endsWith("c");
  return runsScript && script !== undefined ? commandsIn(script) : [words];
}

/** Lists the commands of a command line, and those of the scripts in `package.json` that it runs. */
function commandsRunBy(site: Site, commandLine: Words): Words[] {
  const commands = unwrapShell(commandLine);
  const directory = enclosing(site).find((each) => site.tracked.includes(join(each, "package.json")));
  if (directory === undefined) return commands;
  const { scripts } = readManifest(site.path, directory);
  for (const words of commands) {
    // What follows `cd` belongs to another package. Scripts may also call each other without end.
    if (words[0] === "cd" || commands.length > MAX_COMMANDS) break;
    const call = scriptCall(words);
    if (call === undefined || !Object.hasOwn(scripts, call.name)) continue;
    const line = [scripts[call.name], ...call.args].join(" ");
    commands.push(...commandsIn(line));
  }
  return commands;
}

/** Reads `npm run unit -- --ci` as the script `unit` with the argument `--ci`. */
function scriptCall(words: Words): { name: string; args: Words } | undefined {
  const start = words.findIndex((word) => PACKAGE_MANAGERS.includes(basename(word)));
  if (start < 0) return undefined;
  const [tool = "", ...rest] = words.slice(start);
  const end = rest.includes("--") ? rest.indexOf("--") : rest.length;
  const [own, passed] = [rest.slice(0, end), rest.slice(end + 1)];
  if (own.some((word) => SELECTS_PACKAGE.test(word))) return undefined;
  const name = own.find((word) => !word.startsWith("-") && !["run", "run-script"].includes(word));
  // `bun test` is Bun's own test runner.
  if (name === undefined || (basename(tool) === "bun" && own[0] === "test")) return undefined;
  // npm takes the options before `--` for its own.
  return { name, args: basename(tool) === "npm" ? passed : [...own.slice(own.indexOf(name) + 1), ...passed] };
}

/** Returns the runner and option with which a command watches, such as `jest --watch`. */
function watchingRunner(words: Words): string | undefined {
  for (const [index, word] of words.entries()) {
    const program = basename(word, ".js");
    const args = words.slice(index + 1);
    const isTesting = args[0] === "test" || args.includes("--test");
    if (NOT_ONLY_FOR_TESTS.includes(program) && !isTesting) continue;
    if (program === "vitest" && (args[0] === "run" || args.includes("--run"))) continue;
    if (program === "vitest" && args[0] === "watch") return "vitest watch";
    const option = WATCH_OPTIONS.get(program)?.find((each) => isSwitchedOn(each, args));
    if (option !== undefined) return `${program} ${option}`;
  }
  return undefined;
}

/** The last mention decides, so `--watch --watch=false` and `--watch --no-watch` are off. */
function isSwitchedOn(option: string, args: Words): boolean {
  const on = [option, `${option}=true`];
  const off = [`${option}=false`, option.replace("--", "--no-")].filter((each) => each !== option);
  const last = args.findLastIndex((arg) => on.includes(arg) || off.includes(arg));
  return on.includes(args[last] ?? "") && args[last + 1] !== "false";
}

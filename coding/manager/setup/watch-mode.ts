/** Recognises a test command that would wait for changes until its timeout, instead of running the tests once. */
import { basename, join } from "node:path";
import { enclosing } from "../../setup/files.ts";
import { nodeProjects, readManifest } from "../../setup/node-project.ts";
import type { Site, Variables } from "../../setup/site.ts";
import { type Words, commandsIn, commandsRunBy } from "./command-line.ts";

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
/** A script that decides by `CI` whether to watch, as in `is-ci && jest || jest --watch` or `[ "$CI" ]`. */
const READS_CI = /\bis-ci\b|\$\{?CI\b/;

export function planSingleRun(site: Site, commandLine: Words): SingleRun {
  const directory = enclosing(site).find((each) => site.tracked.includes(join(each, "package.json")));
  const scripts = directory === undefined ? {} : readManifest(site.path, directory).scripts;
  const commands = commandsRunBy(commandLine, scripts);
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

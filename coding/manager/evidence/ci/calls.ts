/** Follows a command into the package scripts, tasks and shell scripts that it runs. */
import { basename, join } from "node:path";
import { z } from "zod";
import { commandsIn, plainForm, resolveDirectory } from "../../../setup/shell-commands.ts";
import { TASK_RUNNERS } from "../../../setup/task-runners.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { shellQuote } from "../../../../shared/core/shell-quote.ts";
import { PACKAGE_MANAGERS, SHELLS, type Words, scriptCall } from "../../setup/command-line.ts";

/** Returns "" if the repository has no such file. */
export type ReadFile = (path: string) => Promise<string>;
type Command = { readonly words: Words; readonly directory: string };
/** `inner` are the commands that it runs. */
export type Call = Command & { readonly inner: readonly Call[] };

/** Scripts may call each other without end. */
const MAX_DEPTH = 8;
const MAX_CALLS = 300;
/** The options with which a package manager or a task runner works in another directory. */
const DIRECTORY_OPTION = /^(?:-C|--(?:prefix|cwd|dir|directory))(?:=(?<value>.*))?$/;
/** What only sets up the environment of the command after it, such as `cross-env` and `CI=1`. */
const PREFIX = /^(?:env|exec|cross-env|corepack|\w+=.*)$/s;
const SCRIPT_RUNNERS = ["npm-run-all", "run-s", "run-p"];

const Scripts = z.object({ scripts: z.record(z.string(), z.union([z.string(), z.array(z.string())]).catch("")) });

export function followCalls(read: ReadFile, first: Command): Promise<Call> {
  let count = 0;
  const follow = async (given: Command, depth: number): Promise<Call> => {
    const command = withoutDirectoryOption(withoutPrefix(given));
    count += 1;
    const inner: Call[] = [];
    if (depth < MAX_DEPTH && count < MAX_CALLS)
      for (const each of await innerCommands(read, command)) inner.push(await follow(each, depth + 1));
    return { ...command, inner };
  };
  return follow(first, 0);
}

function withoutPrefix({ words, directory }: Command): Command {
  const start = words.findIndex((word) => !PREFIX.test(word));
  return { words: words.slice(Math.max(start, 0)), directory };
}

/** Reads `npm --prefix web test` as `npm test` in `web`. */
function withoutDirectoryOption(command: Command): Command {
  const { words, directory } = command;
  const [program = ""] = words;
  const hasOption = PACKAGE_MANAGERS.includes(program) || TASK_RUNNERS.some((runner) => runner.program === program);
  const index = words.findIndex((word) => word === "--" || DIRECTORY_OPTION.test(word));
  const option = DIRECTORY_OPTION.exec(words[index] ?? "");
  if (!hasOption || option === null) return command;
  const joined = option.groups?.["value"];
  return {
    words: words.toSpliced(index, joined === undefined ? 2 : 1),
    directory: resolveDirectory(directory, joined ?? words[index + 1] ?? "."),
  };
}

async function innerCommands(read: ReadFile, command: Command): Promise<Command[]> {
  const { words, directory } = command;
  const [path = "", ...args] = words;
  const [program = "", ...plainArgs] = plainForm(command).split(" ");
  const inScripts = (...scripts: string[]): Command[] => scripts.flatMap((script) => commandsIn(script, directory));
  const isName = (word: string): boolean => !word.startsWith("-") && !word.includes("=");

  if (SHELLS.includes(basename(path))) {
    const script = args.find((word) => !word.startsWith("-")) ?? "";
    return inScripts(args.some((word) => /^-\w*c$/.test(word)) ? script : await read(join(directory, script)));
  }
  if (PACKAGE_MANAGERS.includes(program)) return inScripts(...(await packageScripts(read, command)));
  if (SCRIPT_RUNNERS.includes(program) || program === "concurrently") {
    const names = [...(await readScripts(read, join(directory, "package.json"))).keys()];
    const callsOf = (pattern: string): string[] =>
      matching(pattern, names).map((name) => `npm run ${shellQuote(name)}`);
    if (program !== "concurrently") return inScripts(...plainArgs.flatMap(callsOf));
    return inScripts(...args.flatMap((arg) => (/^\w+:/.test(arg) ? callsOf(arg.replace(/^\w+:/, "")) : arg)));
  }
  if (program === "composer") {
    const scripts = await readScripts(read, join(directory, "composer.json"));
    const name = args.find((word) => isName(word) && !["run", "run-script"].includes(word)) ?? "";
    // `@unit` calls another script.
    return inScripts(...(scripts.get(name) ?? []).map((line) => line.replace(/^@php /, "").replace(/^@/, "composer ")));
  }
  const runner = TASK_RUNNERS.find((each) => each.program === program);
  if (runner !== undefined) {
    const names = plainArgs.filter(isName);
    const callOf = (name: string): Command => ({ words: [program, name], directory });
    if (names.length !== 1) return names.map(callOf);
    let text = "";
    for (const file of runner.files) text ||= await read(join(directory, file));
    const { needs = [], scripts = [] } = runner.read(text, names[0] ?? "") ?? {};
    return [...needs.map(callOf), ...inScripts(...scripts)];
  }
  const text = path.includes("/") ? await read(join(directory, path)) : "";
  return path.endsWith(".sh") || /^#!.*sh\b/.test(text) ? inScripts(text) : [];
}

async function readScripts(read: ReadFile, manifest: string): Promise<Map<string, string[]>> {
  const { scripts = {} } = Scripts.safeParse(parseJson(await read(manifest))).data ?? {};
  return new Map(Object.entries(scripts).map(([name, script]) => [name, [script].flat()]));
}

/** Returns the script that a package manager runs, with those that it runs before and after. */
async function packageScripts(read: ReadFile, { words, directory }: Command): Promise<string[]> {
  const call = scriptCall(words);
  if (call === undefined) return [];
  const scripts = await readScripts(read, join(directory, "package.json"));
  const [script] = scripts.get(call.name) ?? [];
  const args = call.args.map(shellQuote);
  // `yarn jest` runs an installed program.
  if (script === undefined)
    return words[0] === "npm" || call.name.startsWith("test") ? [] : [[call.name, ...args].join(" ")];
  return [
    ...(scripts.get(`pre${call.name}`) ?? []),
    [script, ...args].join(" "),
    ...(scripts.get(`post${call.name}`) ?? []),
  ];
}

/** In `test:*` the star stands for one part of a name, and in `test:**` for any number of parts. */
function matching(pattern: string, names: readonly string[]): string[] {
  const [start = "", ...rest] = pattern.split("*");
  if (rest.length === 0) return names.filter((name) => name === pattern);
  const fits = (name: string): boolean => name.startsWith(start) && name.endsWith(rest.at(-1) ?? "");
  return names.filter(
    (name) => fits(name) && (rest.length > 1 || name.split(":").length === pattern.split(":").length),
  );
}

/** Finds the commands that a command line runs, through shells and the scripts of `package.json`. */
import { basename } from "node:path";
import { nodesIn } from "../../../shared/core/shell-syntax.ts";

export type Words = readonly string[];

export const SHELLS = ["sh", "bash", "dash", "zsh"];
export const PACKAGE_MANAGERS = ["npm", "pnpm", "yarn", "bun"];
/** An option that selects the scripts of other packages, such as `--workspace=app` or `--filter`. */
const SELECTS_PACKAGE = /^(?:-[wrCF]|-ws|--(?:workspaces?|prefix|filter|recursive|cwd|dir))(?:=|$)/;
const MAX_COMMANDS = 200;

/** Lists the words of each command in a shell script, in the order in which they are written. */
export function commandsIn(script: string): Words[] {
  return nodesIn(script).flatMap((node) => {
    if (node.type !== "Command" || node.name === undefined) return [];
    const args = node.args.flatMap((arg) => (arg.type === "Word" ? arg.value : []));
    return unwrapShell([node.name.value, ...args]);
  });
}

/** Replaces `sh -c "a; b"` by `a` and `b`. */
function unwrapShell(words: Words): Words[] {
  const [program = "", option = "", script] = words;
  const runsScript = SHELLS.includes(basename(program)) && option.startsWith("-") && option.endsWith("c");
  return runsScript && script !== undefined ? commandsIn(script) : [words];
}

/** Lists the commands of a command line and of the `scripts` that it calls. */
export function commandsRunBy(commandLine: Words, scripts: Readonly<Record<string, string>>): Words[] {
  const commands = unwrapShell(commandLine);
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
export function scriptCall(words: Words): { name: string; args: Words } | undefined {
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

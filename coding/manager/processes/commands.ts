/** Finds and runs the `commands` of `cotal.yaml`. The file is read at each use, and never from a worktree. */
import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";
import pLimit from "p-limit";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import { readTeamCommands } from "../../../shared/agents/files/team-file.ts";
import type { ManagerInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { ExecResult } from "../../contract/workspace.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { isOnPath } from "../../../shared/agents/programs/find.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { workspaceEnvironment } from "./environment.ts";
import { type OutputTail, endOf } from "./output.ts";
import { MAX_OUTPUT_BYTES, type ProcessRequest, type RunProcess } from "./processes.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";

const DEFAULT_TIMEOUT_MS = 1_800_000;
/** Further commands wait, and their timeouts begin when they start. */
const CONCURRENCY = 16;
/** As many as a manager's status may have. */
export const MAX_PROBLEMS = 20;
const KEPT_BYTES = 64 * 1024;
/** Both streams must fit in the result of a goal. */
const KEPT_JSON_BYTES = 100 * 1024;

export type CommandOptions = Pick<
  ProcessRequest,
  "input" | "worksOn" | "variables" | "sandbox" | "signal" | "beforeStart" | "onOutput"
> & {
  readonly args?: readonly string[] | undefined;
  readonly timeoutMs?: number | undefined;
  /** How much of each output stream to return. The default fits in the result of a goal. */
  readonly keepBytes?: number;
};

type Problem = NonNullable<ManagerInfo["commandProblems"]>[number];

export type Commands = {
  readonly find: (name: string) => TeamCommand | undefined;
  /** Throws `not-found`. */
  readonly require: (name: string) => TeamCommand;
  /** Finds invalid files, and programs and variables that the manager lacks. */
  readonly problems: () => Problem[];
  readonly run: (command: TeamCommand, cwd: string, options?: CommandOptions) => Promise<ExecResult>;
};

/** If several of the `files` have a command of the same name, the first one wins. `ownFile` is read last. */
export function createCommands(
  files: readonly string[],
  runProcess: RunProcess,
  ownFile: (name: string) => string,
  variables: ReadVariables,
): Commands {
  const limit = pLimit(CONCURRENCY);
  const read = (...more: string[]): [string, TeamCommand][] =>
    [...files, ...more].filter(existsSync).flatMap((file) => [...readTeamCommands(file)]);
  const find: Commands["find"] = (name) => read(ownFile(name)).find(([known]) => known === name)?.[1];
  return {
    find,
    require: (name) => {
      const command = find(name);
      if (command !== undefined) return command;
      const known = read().map(([each]) => each);
      const next = `add it under commands in ${files.at(-1)}${known.length > 0 ? `, or use ${known.join(", ")}` : ""}`;
      throw notExecuted(ErrorCode.NotFound, `no command is named ${name}`, next);
    },
    problems: () => {
      try {
        return [...new Map(read().toReversed())]
          .flatMap(([name, command]) => problemsOf(variables, name, command))
          .slice(0, MAX_PROBLEMS);
      } catch (thrown) {
        return [problem(`no command can run: ${toCotalError(thrown).message}`, "correct the file")];
      }
    },
    run: (command, cwd, options = {}) => limit(() => run(runProcess, variables, command, cwd, options)),
  };
}

const problem = (message: string, next: string): Problem => ({ message: keepStart(message, 1000), next });

function problemsOf(
  variables: ReadVariables,
  name: string,
  { command: [file = ""], env: names = [] }: TeamCommand,
): Problem[] {
  const env = workspaceEnvironment(variables, names);
  // A relative path may exist only in a worktree.
  const isMissing = (isAbsolute(file) || !file.includes("/")) && !isOnPath(file, env);
  return [
    ...(isMissing ? [problem(`${name}: ${file} was not found`, "install it where the manager runs")] : []),
    ...names
      .filter((variable) => env[variable] === undefined)
      .map((unset) =>
        problem(`${name}: ${unset} is not set in the manager's environment`, "set it and restart the space"),
      ),
  ];
}

async function run(
  runProcess: RunProcess,
  variables: ReadVariables,
  { command: [file = "", ...own], env: names = [], timeout = DEFAULT_TIMEOUT_MS }: TeamCommand,
  cwd: string,
  { args: more = [], timeoutMs = timeout, keepBytes, ...options }: CommandOptions,
): Promise<ExecResult> {
  const args = [...own, ...more];
  if (args.some((arg) => arg.includes("\0"))) throw badRequest("an argument has a NUL character", "pass it as input");
  const env = workspaceEnvironment(variables, names);
  const unset = names.find((name) => env[name] === undefined);
  if (unset !== undefined) {
    const message = `cannot run ${file}: ${unset} is not set in the manager's environment`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "set it and restart the space");
  }
  const request = { ...options, kind: "command", file, args, cwd, env, timeoutMs } as const;
  const { exitCode, stopped, stdout, stderr } = await runProcess({ ...request, keepBytes: keepBytes ?? KEPT_BYTES });
  const causes: Record<string, string> = {
    timeout: `after ${timeoutMs / 1000} s`,
    "output-limit": `for printing more than ${MAX_OUTPUT_BYTES / 2 ** 20} MiB`,
  };
  if (stopped !== undefined) stderr.add(Buffer.from(`\n[Stopped ${causes[stopped] ?? `by ${stopped}`}]\n`));
  const textOf = (tail: OutputTail): string =>
    keepBytes === undefined ? tail.textForJson(KEPT_JSON_BYTES) : tail.text();
  return {
    ok: exitCode === 0,
    exitCode,
    stdout: textOf(stdout),
    stderr: textOf(stderr),
    ...(stopped !== undefined && { stopped }),
  };
}

/** Says how a command failed, with the end of each of its output streams. */
export function describeFailure(name: string, { exitCode, stdout, stderr }: ExecResult, maxCharacters: number): string {
  const output = [stdout, stderr].map((text) => endOf(text, maxCharacters / 2)).filter((text) => text !== "");
  return [`the command ${name} ${exitCode === null ? "was stopped" : `exited with ${exitCode}`}`, ...output].join("\n");
}

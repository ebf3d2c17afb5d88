/** Runs the `commands` of `cotal.yaml`. */
import pLimit from "p-limit";
import type { TeamCommand } from "../../../shared/agents/files/team-commands.ts";
import type { ExecResult } from "../../contract/workspace.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { DeclaredCommands } from "./declared-commands.ts";
import { workspaceEnvironment } from "./environment.ts";
import { type OutputTail, endOf } from "./output.ts";
import { MAX_OUTPUT_BYTES, type ProcessRequest, type RunProcess } from "./processes.ts";
import type { ReadVariables } from "../../../services/manager/variables.ts";

const DEFAULT_TIMEOUT_MS = 1_800_000;
/** Further commands wait, and their timeouts begin when they start. */
const CONCURRENCY = 16;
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

export type Commands = DeclaredCommands & {
  readonly run: (command: TeamCommand, cwd: string, options?: CommandOptions) => Promise<ExecResult>;
};

export function createCommands(declared: DeclaredCommands, runProcess: RunProcess, variables: ReadVariables): Commands {
  const limit = pLimit(CONCURRENCY);
  return {
    ...declared,
    run: (command, cwd, options = {}) => limit(() => run(runProcess, variables, command, cwd, options)),
  };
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

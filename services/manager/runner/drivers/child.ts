/** Starts the agent program in its own process group, and ties it and its descendants to the runner's lifetime. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import { keepEnd } from "../../../../shared/core/contract/shorten.ts";
import {
  type ProcessIdentity,
  identify,
  ownIdentity,
  waitForProcessExit,
} from "../../../../shared/daemon/process/process-identity.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "../context.ts";
import { findDescendants, killDescendants, markDescendants, signalEach } from "../descendants.ts";
import { outputRecorder, readTranscript } from "../transcript.ts";

export type Child = ChildProcessWithoutNullStreams;
/** An exit code, or the name of a signal. */
export type Exit = number | string;

const GRACE_MS = 2000;
/** How long to wait for output after the program has exited. A grandchild may keep the pipes open indefinitely. */
const LAST_OUTPUT_MS = 100;
const QUOTED_OUTPUT_LENGTH = 400;

export function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal);
  } catch (error) {
    // macOS reports EPERM for a group of zombies.
    if (!["ESRCH", "EPERM"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}

export async function startChild(context: RunnerContext): Promise<Child> {
  const { file, args } = context.command;
  const env = { ...context.command.env, ...markDescendants() };
  const { cwd, user } = context.launch;
  const child = spawn(file, args, { cwd, env, detached: true, uid: user?.uid, gid: user?.gid });
  if (child.pid === undefined) {
    const [error] = (await once(child, "error")) as [NodeJS.ErrnoException];
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `cannot run ${file}: ${error.code}`,
      "check its #! line and permissions",
    );
  }
  // A broken pipe means that the program has exited, which is reported below.
  child.stdin.on("error", () => undefined);
  // An ACP program's stdout carries the protocol, so it is not recorded as output.
  for (const stream of context.preset.driver === "acp" ? [child.stderr] : [child.stderr, child.stdout]) {
    const record = outputRecorder(context.transcript);
    stream
      .setEncoding("utf8")
      .on("data", record)
      .on("end", () => record("\n"));
  }
  const closed = once(child, "close");
  const exited = once(child, "exit").then(() => waitAtMost(closed, LAST_OUTPUT_MS));
  superviseProgram(
    context,
    child.pid,
    exited.then(() => child.signalCode ?? child.exitCode ?? 0),
  );
  return child;
}

export function superviseProgram(context: RunnerContext, pid: number, exited: Promise<Exit>): void {
  const { status, transcript } = context;
  context.onStop(() => stopProgram(context, pid, exited));
  status.save({ program: identify(pid) });
  transcript.add("runner", `Started the ${context.command.preset} agent (pid ${pid})`);
  void exited.then((exit) => {
    if (context.stopping.aborted) return;
    if (typeof exit === "number") status.set({ exitCode: exit });
    const how = typeof exit === "number" ? `exited with code ${exit}${lastOutput(context)}` : `was killed by ${exit}`;
    context.fail(notExecuted(ErrorCode.FailedPrecondition, `the program of ${context.launch.access.name} ${how}`));
  });
}

/** Asks the program and its descendants to exit, and kills those that are left after `GRACE_MS`. */
async function stopProgram(context: RunnerContext, pid: number, exited: Promise<Exit>): Promise<void> {
  const { program } = context.status.get();
  const report = (problem: string): never[] => {
    context.transcript.add("runner", `Some of the agent's processes may still be running: ${problem}`);
    return [];
  };
  const search = async <T>(find: (runner: ProcessIdentity) => Promise<T[]>): Promise<T[]> => find(ownIdentity());
  // Search first, because a process loses the link to its parent when the parent exits.
  const found = await search((runner) => findDescendants(runner, program === undefined ? [] : [program])).catch(
    () => [],
  );
  const outside = found.filter(({ group }) => group !== pid);
  signalGroup(pid, context.preset.driver === "terminal" ? "SIGHUP" : "SIGTERM");
  signalEach(outside, "SIGTERM");
  await Promise.all([
    waitAtMost(exited, GRACE_MS).then(() => signalGroup(pid, "SIGKILL")),
    ...outside.map((descendant) => waitForProcessExit(descendant, GRACE_MS)),
  ]);
  const left = await search((runner) => killDescendants(runner, found)).catch((thrown: unknown) =>
    report(toCotalError(thrown).message),
  );
  if (left.length > 0) report(`cannot kill ${left.map((descendant) => descendant.pid).join(", ")}`);
  await waitAtMost(exited, GRACE_MS);
}

/** An agent that fails to start leaves no log to read, so its error quotes the program's last output. */
export function lastOutput({ dir, transcript }: RunnerContext): string {
  transcript.flush();
  const entries = readTranscript(dir, { limit: 5 });
  const output = entries.slice(entries.findLastIndex(({ kind }) => kind !== "output") + 1);
  const lines = output.flatMap(({ text }) => text.split("\n")).filter((line) => !/^\s+at /.test(line));
  return lines.length === 0 ? "" : `: ${keepEnd(lines.join(" ").replace(/\s+/g, " "), QUOTED_OUTPUT_LENGTH)}`;
}

/**
 * Runs Git and the commands of `cotal.yaml`, with the rights of an agent.
 *
 * Invariants
 * 1. A process starts only after its identity is in a file under `processes/` in the data directory.
 * 2. A command ends when its manager does, and its descendants end with it. Git is left to finish, because it could
 *    otherwise leave half a checkout.
 * 3. A restarted manager starts no process until those of its predecessor are gone.
 */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { Writable } from "node:stream";
import { z } from "zod";
import { timerDelay, waitAtMost } from "../../../shared/core/async/wait.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { ProcessIdentity, identify, waitForProcessExit } from "../../../shared/daemon/process/process-identity.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { readScript } from "../../../shared/core/scripts.ts";
import type { AgentUsers } from "../../../services/manager/host/users.ts";
import { killDescendants, markerOf } from "../../../services/manager/runner/descendants.ts";
import { signalGroup } from "../../../services/manager/runner/drivers/child.ts";
import { inSharedWorkspace } from "../../../services/manager/runner/shared-workspace.ts";
import { OutputTail } from "./output.ts";
import type { SandboxLimits } from "../../../shared/agents/sandbox/settings.ts";
import { killListed } from "../../../services/manager/host/leftovers.ts";
import { WORKSPACE_ID } from "../../../services/manager/user-ids.ts";
import type { OsUser } from "../../../services/manager/runner/control/protocol.ts";
import { cloneIdOf } from "../isolation/ownership.ts";
import { restoreTemporaryFiles } from "../../../services/manager/host/temporary-files.ts";
import type { CommandLine } from "../../../services/manager/sandbox/confine.ts";

/** A process that prints more than this is stopped. */
export const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
export const GIT_TIMEOUT_MS = 1_800_000;
const GRACE_MS = 2000;

/** Each script waits for a line from the manager on descriptor 3, and then runs its arguments. */
const START_SCRIPTS = {
  git: "coding/manager/processes/scripts/start-git.sh",
  command: "coding/manager/processes/scripts/start-command.sh",
} as const;

const Kind = z.enum(["git", "command"]);
const ProcessFile = z.object({ kind: Kind, identity: ProcessIdentity });

export type ProcessRequest = CommandLine & {
  /** If agents have their own OS users, Git runs as `nobody` or as its clone's user, and a command as a new user. */
  readonly kind: z.infer<typeof Kind>;
  readonly cwd: string;
  /** The checkout whose rights it needs, if `cwd` is outside that. See `../isolation/clones.ts`. */
  readonly worksOn?: string | undefined;
  readonly env: NodeJS.ProcessEnv;
  /** Added to `env` after the worktree's own variables. `PATH` has only the directories to put first. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
  readonly input?: string | undefined;
  /** Files that the manager opens as the standard input and output. The process needs no access to their paths. */
  readonly inputFile?: string | undefined;
  readonly outputFile?: string | undefined;
  /** Keeps the manager's user. Only for a directory that no agent can write. */
  readonly asManager?: boolean;
  /** Set if it changes no file, ref or entry of an index. See `recent-reads.ts`. */
  readonly isReadOnly?: boolean | undefined;
  /** Confines a process outside a sandboxed worktree. See `sandboxes.ts`. */
  readonly sandbox?: SandboxLimits | undefined;
  readonly timeoutMs: number;
  /** How much of the end of each output stream to keep. */
  readonly keepBytes: number;
  readonly signal?: AbortSignal | undefined;
  /** Called just before the process starts. */
  readonly beforeStart?: (() => void) | undefined;
  /** Receives both output streams while the process runs. */
  readonly onOutput?: ((chunk: Buffer) => void) | undefined;
  /** Receives only the standard output. */
  readonly onStdout?: ((chunk: Buffer) => void) | undefined;
};

export type ProcessResult = {
  readonly exitCode: number | null;
  /** `timeout`, `output-limit`, or the name of a signal. */
  readonly stopped: string | undefined;
  readonly stdout: OutputTail;
  readonly stderr: OutputTail;
};

/** Rejects with the reason of `signal`, or if the space closes. */
export type RunProcess = (request: ProcessRequest) => Promise<ProcessResult>;

type Context = { readonly users: AgentUsers | undefined; readonly closing: AbortSignal; readonly log: Log };

const gitUser = (id = WORKSPACE_ID): OsUser => ({ uid: id, gid: id, home: "/" });

export function processRunner(directory: string, { users, closing, log }: Context): RunProcess {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const forget = async (file: string): Promise<void> => {
    await users?.release(file);
    rmSync(file, { force: true });
  };
  const warn = (err: unknown): void => log.warn("Could not clean up after a process in the workspace", { err });
  const earlier = readdirSync(directory).map((name) => join(directory, name));
  const recovered = Promise.all(
    earlier.map((file) =>
      endEarlier(file)
        .then(() => forget(file))
        .catch(warn),
    ),
  );
  /** The clone of each Git command that is running in one, by the command's file. */
  const gitInClones = new Map<string, number>();
  const userFor = ({ kind, cwd, worksOn = cwd, asManager }: ProcessRequest, file: string): OsUser | undefined => {
    if (users === undefined || asManager === true) return undefined;
    const cloneId = cloneIdOf(worksOn);
    if (kind === "command") return users.acquire(file, cloneId);
    if (cloneId !== undefined) gitInClones.set(file, cloneId);
    return gitUser(cloneId);
  };
  /** A clone's Git commands share one user, so what their hooks and filters left running ends with the last of them. */
  const endGitLeftovers = (file: string): void => {
    const cloneId = gitInClones.get(file);
    gitInClones.delete(file);
    if (cloneId !== undefined && ![...gitInClones.values()].includes(cloneId)) killListed("uid", cloneId);
  };
  return async (request) => {
    await recovered;
    const { kind, signal } = request;
    for (const each of [closing, signal]) each?.throwIfAborted();
    const file = join(directory, randomUUID());
    writeFileSync(file, "", { mode: 0o600 });
    try {
      const user = userFor(request, file);
      if (user !== undefined && kind === "command") {
        await restoreTemporaryFiles(user);
        for (const each of [closing, signal]) each?.throwIfAborted();
      }
      const signals = [...(signal === undefined ? [] : [signal]), ...(kind === "git" ? [] : [closing])];
      const result = await run(request, user, signals, (identity) => {
        // Truncating the empty file would make ext4 write it to the disk at once.
        appendFileSync(file, JSON.stringify({ kind, identity }));
        request.beforeStart?.();
      });
      if (result.stopped !== undefined) closing.throwIfAborted();
      if (result.stopped === "aborted") signal?.throwIfAborted();
      return result;
    } finally {
      endGitLeftovers(file);
      await forget(file).catch(warn);
    }
  };
}

async function endEarlier(file: string): Promise<void> {
  const { kind, identity } = ProcessFile.safeParse(parseJson(readFileSync(file))).data ?? {};
  if (identity === undefined) return;
  if (kind === "git") await waitForProcessExit(identity, GIT_TIMEOUT_MS);
  await killDescendants(identity, [identity]);
}

async function run(
  request: ProcessRequest,
  user: OsUser | undefined,
  signals: readonly AbortSignal[],
  beforeStart: (identity: ProcessIdentity) => void,
): Promise<ProcessResult> {
  const { kind, cwd, keepBytes } = request;
  const script = readScript(START_SCRIPTS[kind]);
  const { file, args } = user === undefined ? request : inSharedWorkspace(cwd, request, user.gid);
  const home = user && { HOME: user.home, TMPDIR: kind === "command" ? user.home : undefined };
  const input = request.inputFile === undefined ? "pipe" : openSync(request.inputFile, "r");
  // A new file, because an earlier process may have passed on its descriptor.
  if (request.outputFile !== undefined) rmSync(request.outputFile, { force: true });
  const output = request.outputFile === undefined ? "pipe" : openSync(request.outputFile, "wx", 0o600);
  const child = spawn("/bin/sh", ["-c", script, "cotal", file, ...args], {
    cwd,
    env: { ...request.env, ...home },
    uid: user?.uid,
    gid: user?.gid,
    detached: true,
    stdio: [input, output, "pipe", "pipe"],
  });
  for (const each of [input, output]) if (typeof each === "number") closeSync(each);
  const { pid } = child;
  if (pid === undefined) {
    const [{ code }] = (await once(child, "error")) as [NodeJS.ErrnoException];
    const message = `cannot run ${request.file} in ${cwd}: ${code}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "check that the directory exists");
  }
  const identity = identify(pid);
  const [exited, closed] = [once(child, "exit"), once(child, "close")];
  const [stdout, stderr] = [new OutputTail(keepBytes), new OutputTail(keepBytes)];
  let stopped: string | undefined;
  const stop = (why: string): void => {
    if (stopped !== undefined || child.exitCode !== null) return;
    stopped = why;
    signalGroup(pid, "SIGTERM");
    void waitAtMost(exited, GRACE_MS).then((exit) => exit ?? signalGroup(pid, "SIGKILL"));
  };
  const collect = (tail: OutputTail) => (chunk: Buffer) => {
    tail.add(chunk);
    request.onOutput?.(chunk);
    if (stdout.total + stderr.total > MAX_OUTPUT_BYTES) stop("output-limit");
  };
  child.stdout?.on("data", collect(stdout));
  if (request.onStdout !== undefined) child.stdout?.on("data", request.onStdout);
  child.stderr?.on("data", collect(stderr));
  const abort = (): void => stop("aborted");
  const timer = setTimeout(stop, timerDelay(request.timeoutMs), "timeout");
  for (const signal of signals) signal.addEventListener("abort", abort);
  try {
    const control = child.stdio[3] as Writable;
    // A process need not read its input.
    for (const pipe of [control, child.stdin]) pipe?.on("error", () => undefined);
    if (identity === undefined)
      throw notExecuted(ErrorCode.FailedPrecondition, `cannot identify the process of ${request.file}`);
    beforeStart(identity);
    control.write(`${markerOf(identity)}\n`);
    child.stdin?.end(request.input ?? "");
    await exited;
  } finally {
    clearTimeout(timer);
    for (const signal of signals) signal.removeEventListener("abort", abort);
    signalGroup(pid, "SIGKILL");
    if (kind === "command" && identity !== undefined) await killDescendants(identity, []);
    await waitAtMost(closed, GRACE_MS);
    for (const pipe of child.stdio) pipe?.destroy();
  }
  stopped ??= child.signalCode ?? undefined;
  return { exitCode: stopped === undefined ? child.exitCode : null, stopped, stdout, stderr };
}

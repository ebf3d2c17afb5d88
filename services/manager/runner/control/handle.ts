/**
 * The manager's side of a runner: starts or adopts the process, and controls it.
 *
 * Invariants
 * 1. A runner does nothing until it has read its `Launch`, which is sent only after its process identity is on disk.
 *    So a crash of the manager never leaves a runner that the next manager cannot find.
 * 2. `exited` resolves only after the runner is gone and the agent program and its descendants have been killed.
 * 3. A runner is alive while `runner.json` names a running process. The process that model agents share removes that
 *    file when their runner ends, and is killed only if it does not answer.
 */
import { existsSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { startsServers } from "../../../../shared/agents/programs/slots.ts";
import { pause, waitAtMost } from "../../../../shared/core/async/wait.ts";
import {
  type ProcessIdentity,
  identify,
  isAlive,
  signalProcess,
  waitForProcessExit,
  watchProcess,
} from "../../../../shared/daemon/process/process-identity.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { prepareCommand, withProjectInstructions } from "../command.ts";
import type { InstructionSource } from "../instructions/sources.ts";
import { killLeftovers, signalEach } from "../descendants.ts";
import { compactJournal } from "../journal/journal.ts";
import { signalGroup } from "../drivers/child.ts";
import {
  AgentFile,
  prepareDirectories,
  readJson,
  readStatus,
  removeSockets,
  replaceFile,
  replaceFileLazily,
  socketPath,
  writeAccess,
} from "../files.ts";
import { crashFailure, joinSharedProcess, startOwnProcess } from "./processes.ts";
import {
  type AttachFrame,
  type Commands,
  type Launch,
  type RunnerInput,
  type RunnerStatus,
  STOP_MS,
} from "./protocol.ts";
import { fromFailure, request } from "./socket.ts";
import { tracingVariables } from "../../../../shared/core/tracing/tracer.ts";

export { notifyRetired } from "../inbox/retire.ts";

type Result<Op extends keyof Commands> = Awaited<ReturnType<Commands[Op]>>;

export type Runner = {
  readonly identity: ProcessIdentity;
  /** Resolves when the agent can take a turn, or for an SDK program when its process has started. */
  readonly ready: Promise<void>;
  readonly exited: Promise<RunnerStatus>;
  readonly status: () => RunnerStatus;
  /** Calls `listener` now and after each change. */
  readonly onStatus: (listener: (status: RunnerStatus) => void) => void;
  /** Rejects with `unavailable` if the runner exits first. Aborting ends only the wait. */
  readonly call: <Op extends keyof Commands>(
    op: Op,
    args: Parameters<Commands[Op]>[0],
    signal?: AbortSignal,
  ) => Promise<Result<Op>>;
  /** Yields the screen or recent transcript, then what follows. Throws `unavailable` when the runner exits. */
  readonly attach: (signal: AbortSignal) => AsyncGenerator<AttachFrame, void>;
  readonly stop: (options?: { readonly retire?: boolean }) => Promise<void>;
  /** Stops watching the runner and leaves it running. `ready` and `exited` then stay pending. */
  readonly release: () => void;
};

const KILL_MS = 2000;
const RECONNECT_MS = 15;
/** Longer than a runner in the shared process takes to give up its stop, and to kill its descendants. */
const UNRESPONSIVE_MS = 15_000;

/** Calls for one directory must not overlap. `base` has the repository's instructions, instead of the directory. */
export async function startRunner(
  directory: string,
  given: Launch,
  env = process.env,
  base?: InstructionSource,
): Promise<Runner> {
  const launch = await withProjectInstructions(given, env, base);
  const dir = resolve(directory);
  if (liveRunner(dir) !== undefined) throw notExecuted(ErrorCode.Conflict, `${launch.access.name} is already running`);
  const { turns, tokens, cost, reportedCosts: last = [], failure } = await cleanUp(dir);
  const reportedCosts = failure === undefined ? last : last.map(([id, amount]) => [id, amount, true] as const);
  prepareDirectories(dir, launch.user);
  const input: RunnerInput = { launch, command: prepareCommand(dir, launch, env), tracing: tracingVariables() };
  const { description, tags, model, acceptFrom = ["owner"] } = launch.persona;
  const card = { description, tags, meta: { connector: input.command.preset, model } };
  // Only an SDK program connects by itself, so no other agent needs to read its credential.
  writeAccess(
    dir,
    { card, acceptFrom, ...launch.access },
    input.command.preset === "program" ? launch.user : undefined,
  );
  const shared = input.command.preset === "model" ? sharing(dir, launch) : undefined;
  const status: RunnerStatus = { state: "starting", turns, tokens, cost, reportedCosts, permissions: [], shared };
  // Hundreds of model agents can start together, and no process outlives a power cut.
  const replace = shared === undefined ? replaceFile : replaceFileLazily;
  replace(join(dir, AgentFile.Status), JSON.stringify(status));

  const { identity, send, leave } = await (shared === undefined
    ? startOwnProcess(dir, input, env)
    : joinSharedProcess(dir, input, env, shared.log));
  try {
    replace(join(dir, AgentFile.Runner), JSON.stringify(identity));
  } catch (thrown) {
    leave();
    // The rename may have succeeded.
    rmSync(join(dir, AgentFile.Runner), { force: true });
    throw thrown;
  }
  send(input);
  return watchRunner(dir, identity, leave);
}

const sharing = (dir: string, { place, persona }: Launch): NonNullable<RunnerStatus["shared"]> => ({
  log: join(place?.data ?? dirname(dir), "model-agents.log"),
  hasServers: startsServers(persona),
});

/** Returns undefined if no runner is alive, after killing the processes that outlived it. */
export async function adoptRunner(dir: string): Promise<Runner | undefined> {
  const identity = liveRunner(dir);
  if (identity !== undefined) return watchRunner(dir, identity);
  await cleanUp(dir);
  return undefined;
}

export function liveRunner(dir: string): ProcessIdentity | undefined {
  const identity = readJson<ProcessIdentity>(dir, AgentFile.Runner);
  return identity !== undefined && isAlive(identity) ? identity : undefined;
}

function asLost(dir: string, last: RunnerStatus): RunnerStatus {
  const failure = crashFailure(last.shared?.log ?? join(dir, AgentFile.Crash));
  return { ...last, state: "stopped", permissions: [], failure, wasLost: true };
}

/**
 * Kills what an exited runner left running, and returns its final status. The process group of a program that has
 * exited too is killed only if the runner has `justExited`, because later the group's id may have been reused.
 */
async function cleanUp(dir: string, justExited = false): Promise<RunnerStatus> {
  const { program, ...last } = readStatus(dir);
  if (program !== undefined && justExited && identify(program.pid) === undefined) signalGroup(program.pid, "SIGKILL");
  await killLeftovers(dir);
  removeSockets(dir);
  if (liveRunner(dir) === undefined) compactJournal(dir);
  return last.state === "stopped" ? last : asLost(dir, last);
}

/** Calls `onDone` when the runner has exited, or is released. */
function watchRunner(dir: string, identity: ProcessIdentity, onDone?: () => void): Runner {
  const path = socketPath(dir, "control");
  const released = new AbortController();
  const listeners = new Set<(status: RunnerStatus) => void>();
  const reached = Promise.withResolvers<void>();
  const started = Promise.withResolvers<RunnerStatus>();
  const exited = Promise.withResolvers<RunnerStatus>();
  let status = readStatus(dir);
  const isShared = status.shared !== undefined;
  const hasProcess = watchProcess(identity);
  let hasEnded = false;
  // Once it has ended, the file can be that of the agent's next runner in the same process.
  const isRunning = (): boolean => {
    hasEnded ||= !hasProcess() || (isShared && !existsSync(join(dir, AgentFile.Runner)));
    return !hasEnded;
  };

  const update = (next: RunnerStatus): void => {
    status = next;
    reached.resolve();
    if (next.state !== "starting") started.resolve(next);
    for (const listener of listeners) listener(next);
  };
  const follow = async (): Promise<void> => {
    while (!released.signal.aborted && isRunning()) {
      try {
        for await (const next of request<RunnerStatus>(path, { op: "status", args: {} }, released.signal)) update(next);
      } catch {
        // The runner is not listening yet, or is exiting.
        await pause(RECONNECT_MS, released.signal);
      }
    }
    if (released.signal.aborted) return;
    update(await cleanUp(dir, true));
    exited.resolve(status);
  };
  follow()
    .catch(() => {
      update(asLost(dir, status));
      exited.resolve(status);
    })
    .finally(onDone);

  const ready = started.promise.then(({ state, failure }) => {
    if (state === "stopped")
      throw fromFailure(failure ?? { code: ErrorCode.Unavailable, message: "the agent was stopped" });
  });
  // A caller may wait for `exited` alone.
  ready.catch(() => undefined);
  const call = async <T>(op: string, args: unknown, signal?: AbortSignal): Promise<T> => {
    await reached.promise;
    for await (const value of request<T>(path, { op, args }, signal)) return value;
    throw signal?.reason;
  };
  const stopOwn = async (options: object): Promise<void> => {
    // If this signal cannot be sent, the next one reports why.
    if (isRunning()) call("stop", options).catch(() => signalEach([identity], "SIGTERM"));
    if (!(await waitForProcessExit(identity, STOP_MS))) signalProcess(identity, "SIGKILL");
  };
  const stopShared = async (options: object): Promise<void> => {
    while (isRunning()) {
      let hasAnswered = false;
      call("stop", options).then(
        () => (hasAnswered = true),
        () => undefined,
      );
      await waitAtMost(exited.promise, UNRESPONSIVE_MS);
      if (hasAnswered || !isRunning()) continue;
      signalProcess(identity, "SIGKILL");
      await waitForProcessExit(identity, KILL_MS);
      return;
    }
  };
  return {
    identity,
    ready,
    exited: exited.promise,
    status: () => status,
    onStatus: (listener) => {
      listeners.add(listener);
      listener(status);
    },
    call,
    attach: (signal) => request(path, { op: "attach", args: {} }, signal),
    stop: async (options = {}) => {
      await (isShared ? stopShared(options) : stopOwn(options));
      await waitAtMost(exited.promise, 2 * KILL_MS);
    },
    release: () => released.abort(),
  };
}

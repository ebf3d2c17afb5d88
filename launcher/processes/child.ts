/**
 * Tracks a child process from spawn to exit.
 *
 * Invariants
 * 1. Every child has its own process group, so Ctrl-C reaches only the launcher, which stops the children in order.
 * 2. `ready` rejects with the cause if the child exits first.
 * 3. `end` resolves only after the process has exited.
 */
import type { ChildProcess } from "node:child_process";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { type ProcessIdentity, identify } from "../../shared/daemon/process/process-identity.ts";
import { type StartLimit, watchStart } from "./start-limit.ts";

export type ChildExit = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

export type Child = {
  readonly identity: ProcessIdentity;
  readonly ready: Promise<void>;
  readonly ended: Promise<ChildExit>;
  readonly hasEnded: () => boolean;
  /** Sends SIGTERM, then SIGKILL after `graceMs`. */
  readonly end: (graceMs: number) => Promise<void>;
  /** Sends SIGKILL. */
  readonly kill: () => void;
};

/** The cause of a slow start and the suggested fix. */
export type StartupDelay = { readonly why: string; readonly next: string };

export type ChildOptions = Omit<StartLimit, "pid"> & {
  readonly name: string;
  readonly log: string;
  readonly process: ChildProcess;
  /** Resolves when the child is ready. `ended` aborts when it exits. */
  readonly untilReady: (ended: AbortSignal) => Promise<void>;
  /** Returns the cause of a slow start, if known. */
  readonly startupDelay?: () => StartupDelay | undefined;
  /** Creates the error for an exit during start-up. */
  readonly exitError: (end: ChildExit) => CotalError;
};

/** Wraps a newly spawned process. Throws if spawning failed. */
export async function trackChild(options: ChildOptions): Promise<Child> {
  const { name, process: child } = options;
  const exited = new AbortController();
  const ended = new Promise<ChildExit>((resolve) => {
    child.once("exit", (code, signal) => {
      exited.abort();
      resolve({ code, signal });
    });
  });
  await new Promise<void>((resolve, reject) => {
    child.once("spawn", resolve);
    child.once("error", (cause) =>
      reject(new CotalError(ErrorCode.Internal, `${name} could not be started`, { cause, next: "see its log" })),
    );
  });
  // If the process has already exited, use an identity that matches no process. Its exit event is still to come.
  const identity = identify(child.pid ?? 0) ?? { pid: child.pid ?? 1, start: "gone", boot: "" };
  const ready = untilReady(options, ended, exited.signal);
  // Avoid an unhandled rejection if the caller does not await `ready`.
  ready.catch(() => undefined);
  return {
    identity,
    ready,
    ended,
    hasEnded: () => exited.signal.aborted,
    kill: () => void child.kill("SIGKILL"),
    end: async (graceMs) => {
      if (exited.signal.aborted) return;
      child.kill("SIGTERM");
      const timer = setTimeout(() => child.kill("SIGKILL"), graceMs);
      await ended;
      clearTimeout(timer);
    },
  };
}

async function untilReady(options: ChildOptions, ended: Promise<ChildExit>, exited: AbortSignal): Promise<void> {
  const { exitError } = options;
  const failed = ended.then((end) => {
    throw exitError(end);
  });
  // `options.untilReady` also resolves when the child exits, which must not count as ready.
  const ready = options.untilReady(exited).then(() => (exited.aborted ? failed : undefined));
  const started = Promise.race([ready, failed]);
  const seconds = await watchStart(started, { ...options, pid: options.process.pid ?? 0 });
  if (seconds !== undefined) throw startupTimeoutError(options, seconds);
  await started;
}

function startupTimeoutError({ name, log, startupDelay }: ChildOptions, seconds: number): CotalError {
  const late = startupDelay?.();
  const message = `${name} was not ready within ${seconds} s`;
  return late === undefined
    ? new CotalError(ErrorCode.DeadlineExceeded, message, { next: `read ${log}` })
    : new CotalError(ErrorCode.DeadlineExceeded, `${message} (${late.why})`, {
        next: `${late.next}; its log is ${log}`,
      });
}

/** Returns text such as `exit code 1` or `SIGKILL`. */
export function describeChildExit({ code, signal }: ChildExit): string {
  return signal === null ? `exit code ${code}` : signal;
}

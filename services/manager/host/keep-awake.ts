/**
 * Keeps the machine from sleeping while this manager has work.
 *
 * Invariant: the inhibitor ends with the manager, even after SIGKILL. It lasts as long as a `cat` that reads a pipe
 * which only the manager holds open.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { findExecutable } from "../../../shared/agents/programs/find.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { keepEnd } from "../../../shared/core/contract/shorten.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import type { HostContext } from "./context.ts";
import { SAMPLE_MS, repeatMaintenance } from "./maintenance.ts";

/** Covers the gaps between a task's steps, in which a machine that nobody has touched would sleep at once. */
const LINGER_MS = 30_000;
/** An inhibitor that fails, as without the permission, is not started again for this long. */
const RETRY_MS = 3_600_000;
/** A night's wait for a usage limit keeps the machine awake, but not a week's. */
const MAX_LIMIT_WAIT_MS = 12 * 3_600_000;
const MAX_ERROR_LENGTH = 500;
/** Exists if systemd is running, and not merely installed, as in a container. */
const SYSTEMD_DIRECTORY = "/run/systemd/system";
const SYSTEMD_OPTIONS = ["--what=idle:sleep", "--mode=block", "--who=Cotal", "--why=Agents or tests are running"];

/** Returns the command line that inhibits sleep until its standard input closes, if this machine has one. */
export function inhibitorCommand(
  env: NodeJS.ProcessEnv,
  runsSystemd = existsSync(SYSTEMD_DIRECTORY),
): string[] | undefined {
  const caffeinate = findExecutable("caffeinate", "/", env);
  if (caffeinate !== undefined) return [caffeinate, "-i", "cat"];
  const systemd = runsSystemd ? findExecutable("systemd-inhibit", "/", env) : undefined;
  return systemd === undefined ? undefined : [systemd, ...SYSTEMD_OPTIONS, "cat"];
}

/** An agent that waits for a person does not count. */
export function needsMachineAwake({ state, usageLimit }: Pick<AgentInfo, "state" | "usageLimit">): boolean {
  return state === "working" || (usageLimit?.resetsAt ?? Infinity) - Date.now() <= MAX_LIMIT_WAIT_MS;
}

export function keepAwakeDuringWork(context: HostContext, isBusy: () => boolean): void {
  const command = context.keepAwake === false ? undefined : inhibitorCommand(process.env);
  if (command === undefined) return;
  const inhibitor = new SleepInhibitor(command, context.closing, context.log);
  void repeatMaintenance(context, SAMPLE_MS, async () => inhibitor.update(isBusy()));
}

export class SleepInhibitor {
  readonly #command: readonly string[];
  readonly #log: Log;
  #child: ChildProcess | undefined;
  #busyAt = -Infinity;
  #failedAt = -Infinity;

  constructor(command: readonly string[], closing: AbortSignal, log: Log) {
    this.#command = command;
    this.#log = log;
    closing.addEventListener("abort", () => this.#stop(), { once: true });
  }

  /** Call it every few seconds. */
  update(isBusy: boolean, now = performance.now()): void {
    if (isBusy) this.#busyAt = now;
    if (now - this.#busyAt > LINGER_MS) this.#stop();
    else if (this.#child === undefined && now - this.#failedAt > RETRY_MS) this.#start(now);
  }

  #start(now: number): void {
    const [file = "", ...args] = this.#command;
    const child = spawn(file, args, { cwd: "/", env: { PATH: "/usr/bin:/bin" }, stdio: ["pipe", "ignore", "pipe"] });
    this.#child = child;
    let output = "";
    const collect = (text: string): void => void (output = keepEnd(output + text, MAX_ERROR_LENGTH));
    child.stderr.setEncoding("utf8").on("data", collect);
    for (const source of [child, child.stdin]) source.on("error", (error: Error) => collect(error.message));
    child.on("close", () => {
      if (this.#child !== child) return;
      this.#child = undefined;
      this.#failedAt = now;
      this.#log.warn("Cannot keep the machine awake", { program: file, output: output.trim() });
    });
  }

  #stop(): void {
    this.#child?.stdin?.end();
    this.#child = undefined;
  }
}

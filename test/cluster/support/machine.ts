/** Runs one machine's processes, records what they report, and restarts any that exits, as a deployment would. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { ask } from "../../bench/support/child.ts";
import { BECAME_PRIMARY } from "../../identity/support/primary-observer.ts";
import { printed } from "../../support/harness/printed.ts";
import type { Job } from "./client/main.ts";
import { programOf } from "./deployment.ts";
import type { HistoryEvent } from "./history.ts";
import type { Network } from "./network.ts";
import { DAEMONS, LAPTOP, type HostName, type ProcessName } from "./topology.ts";

export type Machine = {
  readonly processes: readonly ProcessName[];
  readonly start: (name: ProcessName) => void;
  /** The process stays dead until the next `start`. */
  readonly kill: (name: ProcessName) => Promise<void>;
  readonly signal: (name: ProcessName, signal: "SIGSTOP" | "SIGCONT") => void;
  /** Runs a job in the machine's client. Only one may be in progress. */
  readonly run: (job: Job) => Promise<unknown>;
};

type Dependencies = {
  readonly root: string;
  readonly logs: string;
  readonly hasLaptop: boolean;
  readonly network: Network;
  readonly record: (event: HistoryEvent) => void;
  readonly onPrimary: (machine: HostName) => void;
};

const RECREATED_CONSUMER = "Recreated a lost inbox consumer";
const TOOK_OVER_RUN = "Took over a run";
const TOOK_OVER_TASK = "Took over a task";
const RESTART_MS = 1000;
const JOB_LIMIT_MS = 600_000;

export function createMachine(
  machine: HostName,
  { root, logs, hasLaptop, network, record, onPrimary }: Dependencies,
): Machine {
  const running = new Map<ProcessName, ChildProcess>();

  const log = (name: ProcessName, line: string): void => {
    appendFileSync(join(logs, `${machine}-${name}.log`), `${line}\n`);
    printed(name, `${line}\n`);
    if (line.includes(BECAME_PRIMARY)) onPrimary(machine);
    if (line.includes(RECREATED_CONSUMER)) record({ type: "recreated", machine, at: Date.now() });
    if (line.includes(TOOK_OVER_RUN)) record({ type: "takeover", of: "run", machine, at: Date.now() });
    if (line.includes(TOOK_OVER_TASK)) record({ type: "takeover", of: "task", machine, at: Date.now() });
  };

  const start = (name: ProcessName): void => {
    const { command, env } = programOf(root, machine, name, hasLaptop);
    const isClient = name === "client";
    const child = spawn(...network.on(machine, ...command), {
      env,
      stdio: ["ignore", "pipe", "pipe", isClient ? "ipc" : "ignore"],
    });
    running.set(name, child);
    onLines(child.stdout, (line) => (isClient ? record(JSON.parse(line) as HistoryEvent) : log(name, line)));
    onLines(child.stderr, (line) => log(name, line));
    const isWanted = (): boolean => running.get(name) === child;
    child.once("exit", () => {
      if (!isWanted()) return;
      record({ type: "exited", process: name, machine, at: Date.now() });
      setTimeout(() => isWanted() && start(name), RESTART_MS);
    });
  };

  return {
    processes: [...(machine === LAPTOP ? [] : ["broker" as const]), ...DAEMONS[machine], "client"],
    start,
    kill: async (name) => {
      const child = running.get(name);
      running.delete(name);
      if (child?.kill("SIGKILL") === true) await once(child, "close");
    },
    signal: (name, signal) => void running.get(name)?.kill(signal),
    run: async (job) => {
      const client = running.get("client");
      if (client?.connected !== true) throw new Error(`the client on ${machine} is not running`);
      return ask(client, job.name, job, JOB_LIMIT_MS);
    },
  };
}

function onLines(input: Readable | null, listener: (line: string) => void): void {
  if (input !== null) createInterface({ input }).on("line", listener);
}

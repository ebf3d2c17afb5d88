/**
 * The interface for comparison brokers. Each runs with its own directory and ports, confirms publishes, and persists to
 * disk if it can.
 */
import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";

export type OtherBroker = {
  /** The prefix of its metric names. */
  readonly name: string;
  /** Creates offline receivers for one fan-out. */
  readonly receivers: (count: number) => Promise<void>;
  /** Publishes messages to all receivers and waits for confirmation. */
  readonly flood: (posts: number) => Promise<void>;
  /** Purges the receivers' queues. */
  readonly empty: () => Promise<void>;
  /** Deletes the receivers and their queues. */
  readonly forget: () => Promise<void>;
  /** Returns the milliseconds that one receiver takes to drain and acknowledge a backlog. */
  readonly catchUp: (count: number) => Promise<number>;
  /** Milliseconds from each sequential publish to its arrival at an online receiver. */
  readonly latency: (count: number) => Promise<number[]>;
  /** Restarts the broker after SIGKILL and returns the total number of queued messages. */
  readonly afterKill: () => Promise<number>;
  readonly stop: () => Promise<void>;
};

/** Finds a program on the search path. */
export function findProgram(name: string, env: NodeJS.ProcessEnv): string | undefined {
  const places = (env["PATH"] ?? "").split(delimiter).filter((folder) => folder !== "");
  return places.map((folder) => join(folder, name)).find(isProgram);
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** What a manager needs to store and restore the work of runs. */
import { randomUUID } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { HostedAgents } from "../../../services/manager/host/agents.ts";
import type { WorkspaceContext } from "../context.ts";
import type { TaskState } from "./store.ts";

export type AssignmentHost = WorkspaceContext & {
  readonly state: TaskState;
  readonly agents: HostedAgents;
  readonly maxStoredMib: number;
};

export const packDirectory = ({ worktrees }: AssignmentHost): string => join(worktrees.tools.data, "packs");

/** Gives `task` the path for a temporary file, through which a pack passes between Git and the manager. */
export async function withPackFile<T>(host: AssignmentHost, task: (file: string) => Promise<T>): Promise<T> {
  mkdirSync(packDirectory(host), { recursive: true, mode: 0o700 });
  const file = join(packDirectory(host), randomUUID());
  try {
    return await task(file);
  } finally {
    rmSync(file, { force: true });
  }
}

/** Chooses the manager of a run. If that manager is lost, the run's steps continue on another. */
import type { Change, Check } from "./worktrees.ts";

export type Needs = {
  /** With null, a manager of any repository may take the run. */
  readonly repository: string | null;
  /** How many agents the run has at once. */
  readonly agents: number;
  readonly personas: readonly string[];
  readonly check: Check;
  /** Another run, whose worktree or change this one starts from. */
  readonly beside?: string | undefined;
};

/** Waits until a manager has room for the run's agents. Call it before any other step that uses a manager. */
export async function reserveManager({ repository, agents, personas, check, beside }: Needs): Promise<void> {
  if (repository !== null) await cotal.call("manager", "use-repository", { repository }, { name: "use-repository" });
  await reserve({
    agents,
    personas: [...personas],
    commands: check === null ? [] : [check],
    ...(repository === null ? {} : { repository }),
    ...(beside === undefined ? {} : { beside }),
  });
}

/** Changes the number of agents of a run that has a manager. Waits if that has no room for more. */
export async function reserveAgents(agents: number, base: Change | null): Promise<void> {
  // In a fork, `base` belongs to the original run, whose manager has the worktree.
  await reserve(base?.run === undefined ? { agents } : { agents, beside: base.run });
}

async function reserve(args: object): Promise<void> {
  await cotal.call("manager", "reserve", args, { name: "reserve" });
}

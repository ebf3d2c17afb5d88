/** How a task's progress is described to people. The terminal and the web console both show this, so it has only types. */
import type { AgentActivity } from "../../../shared/agents/contract/activity.ts";
import type { Usage } from "../../../shared/agents/contract/usage.ts";

/**
 * - `running` and `waiting` (for a person, or for the coder to read a message) will change. The others are final.
 * - `done` is shown with a tick, so tests have it only if their status is `passed`.
 * - `info` is neither good nor bad.
 */
export type StageState = "running" | "waiting" | "done" | "warning" | "failed" | "info";

/** Every text can come from an agent or a project, and must be shown as plain text. */
export type Stage = {
  /** Stays the same while the stage changes. */
  readonly key: string;
  readonly state: StageState;
  /** Makes sense without the state, as in "Tests: FAILED". */
  readonly text: string;
  /** What an agent or a person wrote. A terminal shows only its start. */
  readonly quote?: string | undefined;
  /** Further lines, such as the end of the output of tests that failed. */
  readonly detail?: string | undefined;
  /** The worktree, such as `attempt-2`, while several coders work at once. */
  readonly attempt?: string | undefined;
  /** Who answered a question, as `owner.actor`. */
  readonly answeredBy?: string | undefined;
  readonly startedAt: number;
  /** Absent for a stage that has not ended, or that takes no time. */
  readonly endedAt?: number | undefined;
  /** For a running stage, this is what all agents of the task have cost so far. */
  readonly cost?: Usage["cost"];
  /** What the agent of a running stage is doing. */
  readonly activity?: AgentActivity | undefined;
  /** The end of the output of the tests, while they run. */
  readonly output?: string | undefined;
  /** What holds up the agent of a running stage, or a warning about it. */
  readonly notice?: string | undefined;
  /** When the usage limit that holds up the agent ends, if its provider has said so. */
  readonly resetsAt?: number | undefined;
};

export type TaskProgress = {
  /** In the order in which they started. */
  readonly stages: readonly Stage[];
  readonly canMessage: boolean;
  readonly canInterrupt: boolean;
  readonly canDiff: boolean;
  /** Why the running stages lack their activity or output. */
  readonly unread?: string | undefined;
};

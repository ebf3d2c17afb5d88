/** The API for managed agents. */
import type * as shape from "../contract/manager-shapes.ts";
import type * as workspace from "../contract/workspace.ts";

/** `NAME`, `OWNER.NAME`, or an object such as the result of `spawn`. */
export type AgentAddress = string | shape.AgentRef;

/** Options of `Agents.spawn`, `turn`, `ask`, `exec`, `diff` and `land`. */
export type AgentGoalOptions = {
  /** The idempotency key. Repeating a call with the same id and arguments waits for the first call's result. */
  readonly goalId?: string;
  /** Stops waiting. The work continues unless you call `cancel`. */
  readonly signal?: AbortSignal;
};

/** Options of `Agents.logs`. */
export type LogOptions = {
  /** How many existing entries to start with. Default: 200. */
  readonly limit?: number;
  /** Waits for new entries until the agent ends or `signal` aborts. */
  readonly follow?: boolean;
  readonly signal?: AbortSignal;
};

/** Starts and controls your agents on all managers of a space. Requires the capability `spawn`. */
export type Agents = {
  /** Starts an agent, and resolves once it can receive messages. */
  readonly spawn: (args: shape.SpawnArgs, options?: AgentGoalOptions) => Promise<shape.AgentInfo>;
  /** Lists your agents. */
  readonly list: (filter?: shape.PsArgs) => Promise<shape.PsAnswer>;
  /** Describes an agent that is running or ended recently. Throws `not-found` for any other. */
  readonly get: (agent: AgentAddress) => Promise<shape.AgentInfo>;
  /** Cancels the current turn, pauses, resumes or restarts. `restart-fresh` also discards the conversation. */
  readonly control: (agent: AgentAddress, action: shape.ControlAction) => Promise<shape.AgentInfo>;
  /** Makes an agent join or leave a channel that it may read. */
  readonly membership: (agent: AgentAddress, action: "join" | "leave", channel: string) => Promise<shape.AgentInfo>;
  /** Stops an agent and retires its identity. Resolves once its name is free. Safe to repeat. */
  readonly despawn: (agent: AgentAddress, options?: Omit<shape.DespawnArgs, "agent">) => Promise<shape.AgentInfo>;
  /** Resolves when the agent has ended for good, with the cause if still known. A restart does not count. */
  readonly waitUntilDown: (agent: AgentAddress, signal?: AbortSignal) => Promise<shape.AgentEnd | undefined>;
  /** Iterates over the entries of an agent's log. Requires the capability `approve`. */
  readonly logs: (agent: AgentAddress, options?: LogOptions) => AsyncIterable<shape.LogEntry>;
  /** Prompts an agent and waits for its turn to end. The turn survives a restart of the agent or its manager. */
  readonly turn: (args: shape.TurnArgs, options?: AgentGoalOptions) => Promise<shape.TurnResult>;
  /** Like `turn`, but the agent must answer with the fields in `schema`. */
  readonly ask: (args: shape.AskArgs, options?: AgentGoalOptions) => Promise<shape.AskResult>;
  /** Runs a command of `cotal.yaml`. If it is interrupted and not `repeatable`, the error's outcome is `unknown`. */
  readonly exec: (args: workspace.ExecArgs, options?: AgentGoalOptions) => Promise<workspace.ExecResult>;
  /** Commits what is uncommitted in a worktree, and describes all its work that has not landed. */
  readonly diff: (args: workspace.DiffArgs, options?: AgentGoalOptions) => Promise<workspace.Change>;
  /** Yields the unified diff of a result of `diff`, in parts. Binary files are only named. */
  readonly patch: (change: workspace.ChangeRef) => AsyncIterable<string>;
  /** Lands a result of `diff`, once, on the branch that its worktree started from. */
  readonly land: (args: workspace.LandArgs, options?: AgentGoalOptions) => Promise<workspace.LandResult>;
  /** Lists the worktrees that you, your agents and your runs have created, and whose branches still exist. */
  readonly worktrees: () => Promise<workspace.WorktreesAnswer>;
  /** Deletes a worktree that is not in use, with its branch and any work that has not landed. */
  readonly removeWorktree: (worktree: workspace.WorktreeRef) => Promise<workspace.RemovedWorktree>;
  /** Cancels a `spawn`, `turn`, `ask`, `exec`, `diff` or `land`. Does nothing if it has finished. */
  readonly cancel: (goalId: string) => Promise<void>;
  /** Lists the personas that you can spawn, or only the named one. */
  readonly personas: (name?: string) => Promise<shape.PersonasAnswer>;
  /** Creates or replaces one of your personas from the text of a persona file. */
  readonly definePersona: (name: string, text: string) => Promise<shape.PersonaSetAnswer>;
  /** Removes a persona that you defined. Its agents keep running. */
  readonly removePersona: (name: string) => Promise<shape.PersonaSetAnswer>;
  /** Lists the managers and their capacity. */
  readonly managers: () => Promise<shape.StatusAnswer>;
};

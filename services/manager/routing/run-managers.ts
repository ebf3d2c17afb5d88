/** How the application ties a workflow run to some of the space's managers, such as those of its repository. */
import type { StatusAnswer } from "../../../shared/agents/contract/manager-shapes.ts";
import type { NameRow, SpawnGoal } from "../../../shared/agents/rows.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { Found, HostResult } from "../host-api.ts";

/** A run that has one manager at a time, and can move to another. */
export type MovableRun = {
  readonly manager: string;
  /** Calls `request` once that manager is ready for the run. Returns `undefined` if the caller must try again. */
  readonly whenReady: <T>(request: () => Promise<T | undefined>) => Promise<T | undefined>;
  /** Sends a turn so that it can be continued after a move. */
  readonly takeTurn: (
    turn: Found & { readonly turnId: string; readonly prompt: string; readonly writesFiles: boolean },
    send: (prompt: string) => Promise<TurnOutcome | undefined>,
  ) => Promise<TurnOutcome | undefined>;
};

export type TurnOutcome = NonNullable<HostResult<"turn">>;

export type RunManagers = {
  /** The managers to which the caller is limited, if it is. */
  readonly managersOf: (caller: Caller) => Promise<string[] | undefined>;
  readonly managersOfRepository: (owner: string, repository: string) => Promise<string[]>;
  /** Throws if it would matter which of these managers gets a worktree. */
  readonly assertInterchangeable: (owner: string, managers: readonly string[]) => Promise<void>;
  /** The manager that the caller has reserved, even if it cannot move. */
  readonly reservedManager: (caller: Caller) => Promise<string | undefined>;
  readonly movableRunOf: (caller: Caller) => Promise<MovableRun | undefined>;
  /** Returns `undefined` unless the spawn's worktree moves with its run. */
  readonly movableRunFor: (goal: SpawnGoal) => Promise<MovableRun | undefined>;
  /** Called before an agent is despawned without its manager. */
  readonly agentWasLost: (row: NameRow) => Promise<void>;
  /** Further fields of the space's status. */
  readonly status: (owner: string, answering: readonly string[]) => Promise<Partial<StatusAnswer>>;
};

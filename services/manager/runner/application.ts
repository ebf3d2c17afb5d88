/** Registers the application with the runner, which needs only the environment of an agent in a worktree. */
import { agentVariablesIn } from "../../../coding/manager/worktrees/environment.ts";

/** `worktree` is the field of a `Launch`. */
type WorktreeEnvironment = (own: NodeJS.ProcessEnv, worktree: object) => Record<string, string>;

export const worktreeEnvironment: WorktreeEnvironment | undefined = agentVariablesIn;

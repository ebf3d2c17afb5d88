/** What hosting needs for an agent that works in a worktree. The application provides it. */
import { z } from "zod";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import type { SpawnGoal } from "../../../shared/agents/rows.ts";
import type { SandboxLimits } from "../../../shared/agents/sandbox/settings.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Launch } from "../runner/control/protocol.ts";
import type { InstructionSource } from "../runner/instructions/sources.ts";
import type { SandboxedCheckout } from "../sandbox/repository.ts";

export const Worktree = z.object({ name: z.string(), branch: z.string(), path: z.string(), repository: z.string() });
export type Worktree = z.infer<typeof Worktree>;

/** Where and how an agent's program runs. */
export type Workplace = Pick<Launch, "persona" | "cwd" | "worktree"> & {
  readonly checkout?: SandboxedCheckout | undefined;
  /** The Linux group that may enter it, if agents have their own users. */
  readonly group?: number | undefined;
  /** Reads the repository's instructions as they were before the work began. */
  readonly readBase?: (() => Promise<InstructionSource>) | undefined;
};

export type AgentWorktrees = {
  /** Chooses a worktree of the repository that contains `directory`. `cwd` is the same directory in that worktree. */
  readonly plan: (
    directory: string,
    name: string,
    run: string | undefined,
    sandbox: SandboxLimits | undefined,
  ) => Promise<{ worktree: Worktree; cwd: string }>;
  readonly hasDirectory: (worktree: Worktree, directory: string) => Promise<boolean>;
  /** Creates it if necessary, before each start of its agent. `personas` are the agent's and its fallbacks'. */
  readonly ensure: (
    worktree: Worktree,
    goal: SpawnGoal,
    sandbox: SandboxLimits | undefined,
    personas: readonly Persona[],
  ) => Promise<unknown>;
  readonly workplaceOf: (worktree: Worktree, persona: Persona, cwd: string) => Workplace;
  /** What to tell whoever has spawned an agent there. */
  readonly warningFor: (worktree: Worktree) => Promise<string | undefined>;
  /** Whether a step is running in the workspace or a worktree. With `runActor`, only that run's steps count. */
  readonly isWorking: (runActor?: string) => boolean;
  /** Called once its agent has ended. */
  readonly release: (worktree: Worktree) => Promise<unknown>;
};

function refuse(): never {
  throw notExecuted(ErrorCode.Unimplemented, "this manager has no worktrees", "spawn without worktree");
}

export const NO_WORKTREES: AgentWorktrees = {
  plan: refuse,
  hasDirectory: refuse,
  ensure: refuse,
  workplaceOf: refuse,
  warningFor: async () => undefined,
  isWorking: () => false,
  release: async () => undefined,
};

/** Performs the application's steps. Each is one goal of the manager, and can name a worktree. */
import { z } from "zod";
import type { EffectKind } from "../../../shared/workflows/language/types.ts";
import { ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type Effect, type EffectContext, type Progress, succeeded } from "./effect.ts";
import { failedStep } from "../runs/failures.ts";
import { MANAGER_STEPS } from "../application.ts";
import type { ManagerStep } from "../extension.ts";
import { type GoalProgress, advanceGoal, cancelGoal, failedGoal, readGoal, windDownGoal } from "./goals.ts";

const endpoint = EndpointName.Manager;

/** Recorded with a step that names a worktree. A fork's copy of the step still names the run that performed it. */
const Recorded = z.object({ run: z.string(), worktree: z.string().optional() });

/** Lets a fork continue in a worktree that the original run used before the fork began. */
export async function adoptWorktree(run: EffectContext, worktree: string | undefined): Promise<void> {
  if (worktree === undefined) return;
  const [original] = run.entries.flatMap(({ kind, status, external, result }) => {
    const recorded = status === "ok" ? Recorded.safeParse(external).data : undefined;
    const name = kind === "spawn" && isObject(result) ? result["worktree"] : recorded?.worktree;
    return recorded !== undefined && name === worktree ? recorded.run : [];
  });
  if (original === undefined || original === run.row.runId) return;
  await (await run.client()).call(endpoint, "worktree-adopt", { worktree, run: original, fork: run.row.runId });
}

function goalEffect({ schema, argsOf }: ManagerStep): Effect<EffectKind> {
  const worktreeOf = (input: object): string | undefined => Recorded.pick({ worktree: true }).parse(input).worktree;
  // The goals have no deadline: the manager enforces a command's timeout, from when the command starts.
  return {
    prepare: async ({ row: { runId } }, { input }) => {
      const worktree = worktreeOf(input);
      return { run: runId, ...(worktree !== undefined && { worktree }) };
    },
    advance: async (run, { kind, input, requestId }) => {
      const parsed = schema.safeParse(argsOf(input as never, run.row.runId));
      if (!parsed.success) return failedStep({ code: ErrorCode.BadRequest, message: z.prettifyError(parsed.error) });
      const existing = await readGoal(run, { endpoint, requestId });
      if (existing !== undefined) return progressOf(existing);
      await adoptWorktree(run, worktreeOf(input));
      return progressOf(await advanceGoal(run, { endpoint, requestId }, kind, parsed.data));
    },
    peek: async (run, { requestId }) => {
      const goal = await readGoal(run, { endpoint, requestId });
      return goal?.status === "ended" && goal.state !== "cancelled" ? progressOf(goal) : undefined;
    },
    stop: (run, { requestId }) => cancelGoal(run, { endpoint, requestId }),
    windDown: (run, { requestId }, cancelledAt) => windDownGoal(run, { endpoint, requestId }, cancelledAt),
  };
}

function progressOf(goal: GoalProgress): Progress {
  if (goal.status === "waiting") return goal;
  const { state, data, error, at } = goal;
  if (state === "succeeded") return succeeded(data, at);
  if (state !== "uncertain" || error === undefined) return failedGoal(goal);
  return {
    ...failedStep({ ...error, code: ErrorCode.Unavailable, outcome: Outcome.Unknown }),
    endedAt: at,
    unconfirmed: true,
  };
}

export const ADDED_EFFECTS = new Map([...MANAGER_STEPS].map(([kind, step]) => [kind, goalEffect(step)]));

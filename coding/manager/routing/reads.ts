/** Asks the space's managers about their worktrees. */
import type { ProgressArgs, WorktreeInfo, WorktreeProgress } from "../../contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { isNoExecution } from "../../../services/manager/no-execution.ts";
import { type RoutingContext, actsForAgent } from "../../../services/manager/routing/access.ts";
import type { Gathered } from "../../../services/manager/routing/fleet.ts";
import { noWorktreeError } from "../host-api.ts";

/** Leaves out the managers that have no workspace, or are too old to know these operations. */
export const relevant = (failures: Gathered<unknown>["failures"]): Gathered<unknown>["failures"] =>
  failures.filter(({ error }) => !isNoExecution(error) && error.code !== ErrorCode.Unimplemented);

export async function assertNotAgent(context: RoutingContext, caller: Caller, what: string): Promise<void> {
  if (!(await actsForAgent(context, caller))) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `a managed agent, or a run that one started, cannot ${what}`,
    "ask its owner",
  );
}

export const assertMayWatch = (context: RoutingContext, caller: Caller): Promise<void> =>
  assertNotAgent(context, caller, "watch the worktrees of a run");

/** `findMissing` lists the managers that should have reported a worktree, from those that have answered. */
export async function listWorktrees(
  { fleet }: RoutingContext,
  { principal }: Caller,
  sizes: boolean | undefined,
  findMissing: (answering: readonly string[]) => Promise<string[]>,
): Promise<{ worktrees: WorktreeInfo[]; unreachable: string[] }> {
  const { answers, failures } = await fleet.gather("worktrees", { owner: principal.owner, sizes }, principal);
  const worktrees = answers.flatMap(({ result }) => result).toSorted((a, b) => a.createdAt - b.createdAt);
  const missing = await findMissing(answers.map(({ manager }) => manager));
  return { worktrees, unreachable: [...new Set([...relevant(failures).map(({ manager }) => manager), ...missing])] };
}

/** Asks every manager, or `only` one. */
export async function gatherProgress(
  context: RoutingContext,
  { principal: { owner } }: Caller,
  args: ProgressArgs,
  only: string | undefined,
): Promise<WorktreeProgress> {
  const { answers, failures } = await context.fleet.gather("progress", { ...args, owner }, { owner, only });
  const diff = answers.find(({ result }) => result.diff !== undefined)?.result.diff;
  if (args.diffOf !== undefined && diff === undefined)
    throw relevant(failures)[0]?.error ?? noWorktreeError({ worktree: args.diffOf, run: args.run });
  const tests = answers.flatMap(({ result }) => result.tests);
  // A run is in the queue of every manager that could take it.
  const byMessage = new Map(answers.flatMap(({ result }) => result.waits ?? []).map((wait) => [wait.message, wait]));
  return { tests, ...(diff && { diff }), ...(byMessage.size > 0 && { waits: [...byMessage.values()] }) };
}

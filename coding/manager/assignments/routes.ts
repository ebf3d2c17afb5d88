/**
 * Sends the steps of a run that can move to its present manager.
 *
 * Invariant: a manager's result or error counts only if the run was still assigned to it afterwards. Otherwise the step
 * is repeated on the next manager.
 */
import type { WorktreeRef } from "../../contract/workspace.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import { placedWorktree, readPlacement } from "../../../services/manager/routing/placement.ts";
import { type Step, worktreeOf } from "../host-api.ts";
import type { TaskRouting } from "../routing/context.ts";
import type { Assignment } from "./rows.ts";

type Movable = Assignment & { readonly location: { readonly source: string } };

export const canMove = (assignment: Assignment | undefined): assignment is Movable =>
  assignment?.location.source !== undefined;

/** Returns `undefined` unless the caller is a run that can move. */
export async function assignmentOfCaller({ state }: TaskRouting, caller: Caller): Promise<Assignment | undefined> {
  const assignment = await state.assignments.of(caller.principal);
  return canMove(assignment) ? assignment : undefined;
}

/** Returns `undefined` unless the worktree moves with its run. One that was created with `on`, or before `reserve`, stays. */
export async function assignmentOfWorktree(
  context: TaskRouting,
  caller: Caller,
  { run, worktree }: WorktreeRef,
): Promise<Assignment | undefined> {
  if (run === undefined) return undefined;
  const assignment = await context.state.assignments.ofRun(caller.principal.owner, run);
  if (!canMove(assignment)) return undefined;
  if (runActor(run) === caller.principal.actor)
    return (await readPlacement(context, placedWorktree(caller, worktree))) === undefined ? assignment : undefined;
  const stored = await context.state.assignments.worktree(assignment.group, { run, name: worktree });
  return stored && assignment;
}

/** The manager that a run has reserved, even if it cannot move. */
export async function reservedManager({ state }: TaskRouting, caller: Caller): Promise<string | undefined> {
  return (await state.assignments.of(caller.principal))?.location.manager;
}

export const namesManager = ({ args }: Step): boolean =>
  ("on" in args && args.on !== undefined) || ("repository" in args && args.repository !== undefined);

export async function assignmentOfStep(
  context: TaskRouting,
  caller: Caller,
  step: Step,
): Promise<Assignment | undefined> {
  if (namesManager(step)) return undefined;
  const ref = worktreeOf(step);
  if (ref !== undefined) return assignmentOfWorktree(context, caller, ref);
  return step.kind === "exec" ? undefined : assignmentOfCaller(context, caller);
}

/** Calls `request` once the run's manager has its work. Returns `undefined` if the caller must try again. */
export async function onAssignedManager<T>(
  { fleet, state }: TaskRouting,
  { owner, run, group, location: { manager, token } }: Assignment,
  slots: "with-slots" | "without-slots",
  request: () => Promise<T | undefined>,
): Promise<T | undefined> {
  const prepareAndRequest = async (): Promise<T | undefined> => {
    const isReady = await fleet.call(manager, "prepareRun", { owner, run, token, needsSlots: slots === "with-slots" });
    return isReady ? request() : undefined;
  };
  const [outcome] = await Promise.allSettled([prepareAndRequest()]);
  if ((await state.assignments.locationOf(group))?.token !== token) return undefined;
  if (outcome.status === "rejected") throw outcome.reason;
  return outcome.value;
}

/** Performs a step as a goal whose id is the step's request id, so that submitting it again changes nothing. */
import type { Goal } from "../../../shared/actions/client/types.ts";
import { readDecision, readEffect, readResult } from "../../../shared/actions/server/facts.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { CancelMode, GoalOutcome } from "../../../shared/actions/contract/goal.ts";
import { effectSubject, resultSubject } from "../../../shared/actions/contract/subjects.ts";
import { stepTrace } from "../tracing.ts";
import { withCurrentLogin } from "./current-login.ts";
import { type EffectContext, type Progress, STOPPED, UNCONFIRMED, type Waiting, waiting } from "./effect.ts";
import { failedStep, ignoreRejection } from "../runs/failures.ts";
import { requesterOfRun } from "../../../shared/workflows/rows/runs.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";

/** How long a new goal is awaited by its notice, before the host watches the fact stream instead. */
const NOTICE_MS = 250;
/** How long the handler of a cancelled goal has to stop, before the goal is ended without it. */
const WIND_DOWN_MS = 30_000;

export type GoalStep = { readonly endpoint: string; readonly requestId: string; readonly dueAt?: number | undefined };
export type EndedGoal = GoalOutcome & { readonly status: "ended"; readonly at: number };
export type GoalProgress = EndedGoal | Waiting;

/**
 * Reads the goal's progress from the fact stream (`epf`). Returns `undefined` if the goal has not been submitted.
 * A goal that did not end before `dueAt` is cancelled and reported as `expired`.
 */
export async function readGoal(run: EffectContext, step: GoalStep): Promise<GoalProgress | undefined> {
  const { nc: store, space } = run.host.store;
  const { endpoint, requestId, dueAt = Infinity } = step;
  const isOverdue = run.host.now() >= dueAt;
  const ref = { ...run.admission.identity, endpoint, id: requestId, goalId: requestId };
  const decision = await readDecision({ store, space }, ref);
  if (decision?.decision === "rejected") {
    const { code, detail: message = code } = decision.error;
    return { status: "ended", state: "failed", error: { code, message }, at: decision.ts };
  }
  // A journal command that is not an action ends with an effect fact, which has no data.
  const isAction = decision?.request.goalId !== undefined;
  const fact = decision && (await (isAction ? readResult({ store, space }, ref) : readEffect({ store, space }, ref)));
  if (fact !== undefined && fact.ts < dueAt) {
    if ("state" in fact) return { ...fact, status: "ended", at: fact.ts };
    const state = fact.outcome === "ran" && fact.error === undefined ? "succeeded" : "failed";
    return { status: "ended", state, error: fact.error, at: fact.ts };
  }
  // A fact that reaches this point was stored at or after the deadline.
  if (isOverdue || fact !== undefined) {
    await cancelGoal(run, step);
    const error = { code: ErrorCode.DeadlineExceeded, message: "the step did not finish before its deadline" };
    return { status: "ended", state: "expired", error, at: dueAt };
  }
  const filter = isAction ? resultSubject(space, ref) : effectSubject(space, ref);
  return decision && waiting({ at: step.dueAt, watches: [{ stream: spaceNames(space).epf, filter, after: 0 }] });
}

/** Submits the goal unless that has been done, and returns its progress. */
export async function advanceGoal(
  run: EffectContext,
  step: GoalStep,
  command: string,
  args: unknown,
): Promise<GoalProgress> {
  const existing = await readGoal(run, step);
  if (existing !== undefined) return existing;
  await submitGoal(run, step, command, args);
  return readSubmittedGoal(run, step);
}

/** Like `advanceGoal`, for a step that has just begun. An action that succeeds quickly then needs no reads. */
export async function startGoal(
  run: EffectContext,
  step: GoalStep,
  command: string,
  args: unknown,
): Promise<GoalProgress> {
  const { dueAt = Infinity } = step;
  if (run.host.now() >= dueAt) return advanceGoal(run, step, command, args);
  const goal = await submitGoal(run, step, command, args);
  const giveUp = new AbortController();
  const timer = setTimeout(() => giveUp.abort(), Math.max(0, Math.min(NOTICE_MS, dueAt - run.host.now())));
  // Whatever ends this wait, the facts still have the outcome.
  const status = await goal.outcome({ signal: giveUp.signal }).catch(() => undefined);
  clearTimeout(timer);
  const { state, data, error, goalId, finishedAt: at = Infinity } = status ?? {};
  const hasSucceeded = state === "succeeded" && error === undefined && goalId !== undefined && at < dueAt;
  return hasSucceeded ? { status: "ended", state, data, at } : readSubmittedGoal(run, step);
}

async function submitGoal(run: EffectContext, step: GoalStep, command: string, args: unknown): Promise<Goal> {
  const { endpoint } = step;
  const requester = endpoint === EndpointName.Manager ? requesterOfRun(run.row) : undefined;
  const madeFor = { kind: "run", runId: run.row.runId, requester } as const;
  const options = { id: step.requestId, madeFor, ...stepTrace(run.row, step.requestId) };
  return withCurrentLogin(run, endpoint, ({ goalsAt }) => goalsAt(endpoint).submit(endpoint, command, args, options));
}

const readSubmittedGoal = async (run: EffectContext, step: GoalStep): Promise<GoalProgress> =>
  (await readGoal(run, step)) ?? waiting({ at: run.host.now() });

export async function cancelGoal(
  run: EffectContext,
  { endpoint, requestId }: GoalStep,
  mode: CancelMode = "terminate",
): Promise<void> {
  await (await run.client()).goalsAt(endpoint).open(endpoint, requestId).cancel({ mode }).catch(ignoreRejection);
}

/** Whether the goal ended without its handler, which may still be working. */
export const isUnconfirmed = ({ state }: EndedGoal): boolean => state === "expired" || state === "uncertain";

/** Asks the goal's handler to stop, and waits for it. */
export async function windDownGoal(run: EffectContext, step: GoalStep, cancelledAt: number): Promise<Progress> {
  const goal = await readGoal(run, { ...step, dueAt: Math.min(step.dueAt ?? Infinity, cancelledAt + WIND_DOWN_MS) });
  if (goal?.status === "ended") return isUnconfirmed(goal) ? UNCONFIRMED : STOPPED;
  await cancelGoal(run, step, "graceful");
  // Without a goal, a submission may still be on its way.
  return goal ?? UNCONFIRMED;
}

export function failedGoal({ state, error, at }: EndedGoal, languageCode?: string): Progress {
  return { ...failedStep(error ?? { code: state, message: `the goal ended as ${state}` }, languageCode), endedAt: at };
}

/**
 * The part of `cotal_invoke` that handles actions. A tool call must return soon, so for an unfinished goal it returns
 * the goal's id, with which the model can call again.
 */
import { isCode } from "../core/broker/errors.ts";
import { goalFailure } from "../actions/client/handle.ts";
import { isFinal } from "../actions/client/notices.ts";
import type { Goal } from "../actions/client/types.ts";
import type { Session } from "../sdk/session/types.ts";
import type { GoalStatus } from "../actions/contract/goal-shapes.ts";
import { ErrorCode } from "../core/contract/errors.ts";
import { GoalCommand } from "../actions/contract/subjects.ts";
import { formatObject } from "./format.ts";

/** Well below the 60 seconds after which MCP clients usually give up. */
const WAIT_MS = 25_000;

/** Returns `undefined`, without sending anything, if the command is not an action and so must be called directly. */
export async function submitIfAction(
  session: Session,
  ...request: Parameters<Session["submit"]>
): Promise<Goal | undefined> {
  try {
    return await session.submit(...request);
  } catch (thrown) {
    if (isCode(thrown, ErrorCode.ClassMismatch)) return undefined;
    throw thrown;
  }
}

/** Cancels the goal, resumes it with `value` and waits, or only waits, depending on `command`. */
export async function continueGoal(goal: Goal, command: string, value: unknown, signal: AbortSignal): Promise<string> {
  if (command === GoalCommand.Cancel) return formatObject({ goal: goal.id, state: (await goal.cancel()).state });
  if (command !== GoalCommand.Resume) return awaitGoal(goal, signal);
  const { checkpoint } = await goal.status();
  await goal.resume({ value, checkpoint });
  return awaitGoal(goal, signal, checkpoint);
}

/** Returns when the goal finishes, reaches a checkpoint other than the one just `answered`, or `WAIT_MS` passes. */
export async function awaitGoal(goal: Goal, cancelled: AbortSignal, answered?: string): Promise<string> {
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(), WAIT_MS);
  let status: GoalStatus | undefined;
  let progress: unknown;
  const onStatus = (latest: GoalStatus): void => {
    status = latest;
    if (latest.checkpoint !== undefined && latest.checkpoint !== answered) stop.abort();
  };
  try {
    for await (const event of goal.events({ signal: AbortSignal.any([stop.signal, cancelled]), onStatus }))
      progress = event.data;
  } catch (thrown) {
    if (!stop.signal.aborted) throw thrown;
  } finally {
    clearTimeout(timer);
  }
  if (status?.state === "succeeded") return formatObject({ result: status.data ?? null });
  if (status !== undefined && isFinal(status)) throw goalFailure(status);
  const next = `call cotal_invoke with this goal and the command "wait" or "cancel"${howToAnswer(status)}`;
  return formatObject({ goal: goal.id, state: status?.state ?? "accepted", progress, prompt: status?.prompt, next });
}

function howToAnswer(status: GoalStatus | undefined): string {
  if (status?.approval !== undefined) return `; a person must answer it with cotal approve ${status.approval}`;
  return status?.checkpoint === undefined ? "" : ', or "resume" with the answer as args';
}

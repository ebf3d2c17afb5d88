/** Decides what follows a turn. These functions are pure, and `turn.ts` and `delays.ts` act on their results. */
import type { ConditionCode, PromptResult, TurnEnd, TurnError } from "../drivers/driver.ts";

export const MAX_FAILURES = 3;
/** With the default timings, these take about a quarter of an hour. */
const MAX_POSTPONEMENTS = 10;
const TEMPORARY: ReadonlySet<ConditionCode | undefined> = new Set(["server", "overloaded", "rate_limit"]);
export const INTERRUPTED = "its turn was interrupted";

export type Cancellation = "interrupted" | "suspended" | "timed-out" | "stalled";

/** What is known when the prompt returns. */
export type PromptFacts = {
  readonly result: PromptResult;
  readonly cancellation: Cancellation | undefined;
  /** Whether the model has stated an outcome with a tool. */
  readonly hasOutcome: boolean;
  /** Whether the program was told to end a turn in which it only waited for peers. */
  readonly isReleased: boolean;
  /** Whether another turn has succeeded since this input failed with an uncertain error. */
  readonly isBlamed: boolean;
  /** The persona's `stallTimeout`, for people. */
  readonly stallLimit: string;
};

/** A failure's `cause` is `input` if other turns have shown that the error is not the whole provider's. */
export type Ending =
  | { readonly kind: "interrupted" | "suspended" }
  | { readonly kind: "finished"; readonly end: TurnEnd }
  | { readonly kind: "failed"; readonly error: TurnError; readonly cause: "input" | "timeout" | "unknown" };

export const isInputsError = (result: PromptResult, isBlamed: boolean): boolean =>
  isBlamed && result.ended === "with-error" && result.isUncertain === true;

export function endingOf({ result, cancellation, hasOutcome, isReleased, isBlamed, stallLimit }: PromptFacts): Ending {
  // Whatever the agent answers to the cancellation, it has not finished.
  const isFinished = result.ended === "normally" && (hasOutcome || result.stoppedEarly === undefined);
  if (cancellation === "interrupted" || (cancellation === "suspended" && !isFinished)) return { kind: cancellation };
  if (cancellation === "timed-out") return failure("the turn took longer than turnTimeout", "timeout");
  if (cancellation === "stalled") {
    const repeatable = result.ended === "with-error" && result.isRepeatable === true && { isRepeatable: true };
    return failure(stallMessage(stallLimit), "unknown", repeatable);
  }
  if (isReleased && !isFinished) {
    // Its turn has ended as intended, without an answer.
    const isNewConversation = result.ended === "normally" ? result.isNewConversation : undefined;
    return {
      kind: "finished",
      end: { ended: "normally", text: "", ...(isNewConversation !== undefined && { isNewConversation }) },
    };
  }
  if (result.ended === "normally") return { kind: "finished", end: result };
  return { kind: "failed", error: result, cause: isInputsError(result, isBlamed) ? "input" : "unknown" };
}

export const stallMessage = (limit: string): string => `it was interrupted after ${limit} of silence, its stallTimeout`;

const failure = (message: string, cause: "timeout" | "unknown", facts: Partial<TurnError> | false = false): Ending => ({
  kind: "failed",
  error: { ...facts, ended: "with-error", message },
  cause,
});

/** What is known of the input and the agent from earlier turns. */
export type FailureFacts = {
  /** The input's failed turns, with this one. */
  readonly failures: number;
  readonly postponements: number;
  /** Whether another turn has succeeded since the input first failed. */
  readonly hasOtherSucceeded: boolean;
  /** Whether the previous input was given up after errors, and no turn has succeeded since. */
  readonly isAgentFailing: boolean;
  /** Whether the driver never repeats a failed turn. */
  readonly isFailureFinal: boolean;
  /** Whether the sender waits for a recorded result, and can ask again. */
  readonly isRecorded: boolean;
};

export type NextStep =
  | { readonly action: "complete"; readonly end: TurnEnd }
  /** The input stays queued, without a failure, until the agent is resumed. */
  | { readonly action: "suspend" }
  /** An outage is the fault of the model's provider, so it does not count as a failure of the input. */
  | { readonly action: "retry"; readonly error: TurnError; readonly isCounted: boolean }
  /** Only this input waits, while the agent takes others. */
  | { readonly action: "postpone"; readonly error: TurnError }
  /** The agent waits. The input stays queued, unless `why` it fails is set. */
  | { readonly action: "pause"; readonly error: TurnError; readonly why: string | undefined }
  | {
      readonly action: "give-up";
      readonly status: "failed" | "cancelled";
      readonly why: string;
      readonly mayBeAgentsFault?: boolean;
    };

export function nextStep(ending: Ending, facts: FailureFacts): NextStep {
  if (ending.kind === "finished") return { action: "complete", end: ending.end };
  if (ending.kind === "suspended") return { action: "suspend" };
  if (ending.kind !== "failed") return { action: "give-up", status: "cancelled", why: INTERRUPTED };

  const { cause } = ending;
  const error = cause === "input" ? { ...ending.error, outage: undefined, isUncertain: undefined } : ending.error;
  const mayPass = cause === "input" && TEMPORARY.has(ending.error.outage);
  if (mayPass && facts.postponements < MAX_POSTPONEMENTS) return { action: "postpone", error };
  if (error.outage !== undefined) return { action: "retry", error, isCounted: false };
  if (facts.isFailureFinal && error.isRepeatable !== true)
    return { action: "give-up", status: "failed", why: error.message };
  if (facts.failures < MAX_FAILURES) return { action: "retry", error, isCounted: true };

  const why = `its turn failed ${MAX_FAILURES} times (${error.message})`;
  const mayBeAgentsFault = cause !== "timeout" && !facts.hasOtherSucceeded;
  if (!facts.isAgentFailing || !mayBeAgentsFault) return { action: "give-up", status: "failed", why, mayBeAgentsFault };
  // The previous input failed too, so the agent is probably at fault. Giving up would discard its whole queue.
  return { action: "pause", error: { ...error, outage: "failed" }, why: facts.isRecorded ? why : undefined };
}

/** The agent's failed turns in a row. */
export type Streak = {
  /** Of the last one's input. */
  readonly key: string;
  readonly count: number;
  /** Set if the error may be no outage: for how many different inputs in a row that has been so. */
  readonly suspectTurns: number | undefined;
  readonly code: ConditionCode;
  readonly reason: string;
};

export function streakAfter(
  previous: Streak | undefined,
  key: string,
  { outage, isUncertain, message }: TurnError,
): Streak {
  const { count = 0, suspectTurns = 0 } = previous ?? {};
  const isNewSuspect = suspectTurns === 0 || previous?.key !== key;
  const ofOutage = outage === "failed" ? "every turn fails" : `provider error (${outage})`;
  return {
    key,
    count: count + 1,
    suspectTurns: isUncertain === true ? suspectTurns + Number(isNewSuspect) : undefined,
    code: outage ?? "retrying",
    reason: `${outage === undefined ? "retrying" : ofOutage}: ${message}`,
  };
}

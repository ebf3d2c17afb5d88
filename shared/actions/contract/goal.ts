/** The states, outcomes and size limits of a goal: one execution of an action (§13.6). */
import { z } from "zod";
import { CotalError, type CotalErrorOptions, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { ERROR_CODE } from "../../core/contract/grammar.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import { errorReply } from "../../endpoints/contract/wire/envelope.ts";

/** Maximum JSON size of a result, or of a submission that the SDK sends. It fits a client's payload limit. */
export const MAX_GOAL_BYTES = 240 * 1024;
export const MAX_PROGRESS_BYTES = 16 * 1024;
const MAX_MESSAGE_LENGTH = 4000;

export const TERMINAL_STATES = ["succeeded", "failed", "cancelled", "expired", "uncertain"] as const;
export type TerminalState = (typeof TERMINAL_STATES)[number];

export const GOAL_STATES = ["accepted", "running", "waiting", "cancelling", ...TERMINAL_STATES] as const;
export type GoalState = (typeof GOAL_STATES)[number];

export const isTerminal = (state: string): state is TerminalState => TERMINAL_STATES.some((name) => name === state);

const UNFINISHED_TRANSITIONS: Readonly<Record<Exclude<GoalState, TerminalState>, readonly GoalState[]>> = {
  accepted: ["running", "cancelling"],
  running: ["running", "waiting", "cancelling"],
  waiting: ["running", "waiting", "cancelling"],
  cancelling: [],
};

/** Any unfinished goal may move to a terminal state, and a finished one never changes. */
export const goalMayMove = (from: GoalState, to: GoalState): boolean =>
  !isTerminal(from) && (isTerminal(to) || UNFINISHED_TRANSITIONS[from].includes(to));

/** `graceful` waits for the handler to stop. `terminate` ends the goal at once. Both abort the handler's signal. */
export const CancelMode = z.enum(["graceful", "terminate"]);
export type CancelMode = z.infer<typeof CancelMode>;

export const GoalError = z.object({
  code: z.string().regex(ERROR_CODE),
  message: z.string(),
  next: z.string().optional(),
  details: z.array(z.looseObject({ kind: z.string() })).optional(),
});
export type GoalError = z.infer<typeof GoalError>;

/** A signed receipt as JSON text. The provisioner stores it without parsing it. */
export const ReceiptText = z.string().max(2048);

export const GoalOutcome = z.object({
  state: z.enum(TERMINAL_STATES),
  data: z.unknown().optional(),
  error: GoalError.optional(),
});
export type GoalOutcome = z.infer<typeof GoalOutcome>;

export function goalErrorOf(thrown: CotalError): GoalError {
  const { outcome: _, message, ...error } = errorReply("", thrown).error;
  return { ...error, message: keepStart(message, MAX_MESSAGE_LENGTH) };
}

/**
 * Kind of the detail `{ outcome }` in a goal's error, which says that its handler did not run (`not-executed`), or that
 * an earlier attempt may have run it (`unknown`).
 */
export const OUTCOME_DETAIL = "ai.cotal.goal.outcome";

export const outcomeDetail = (mayHaveRun: boolean) => ({
  kind: OUTCOME_DETAIL,
  outcome: mayHaveRun ? Outcome.Unknown : Outcome.NotExecuted,
});

/** Marks an error that ends an attempt before the handler starts. Attempts count from 1. */
export function refusedBeforeHandler(error: CotalError, attempt: number): CotalError {
  const { code, message, next, details, extension } = error;
  const detail = outcomeDetail(attempt > 1);
  return new CotalError(code, message, {
    outcome: detail.outcome,
    details: [...details, detail],
    ...(next === undefined ? {} : { next }),
    ...(extension === undefined ? {} : { extension }),
  });
}

/** Thrown by an action that cannot tell whether its work succeeded. The goal ends as `uncertain`. */
export class UncertainOutcome extends CotalError {
  constructor(message: string, options: Pick<CotalErrorOptions, "next" | "details"> = {}) {
    super(ErrorCode.DeadlineExceeded, message, { ...options, outcome: Outcome.Unknown });
  }
}

/** Separates errors that fail a step from faults that the host retries, and converts both for storage. */
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { EffectOutcome } from "../../../shared/workflows/language/types.ts";
import { GOAL_DETAIL } from "../../../shared/actions/contract/goal-shapes.ts";
import { type CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { SubmissionTooLarge } from "../../../shared/actions/contract/strict-json.ts";
import type { RunError } from "../../../shared/workflows/contract/shapes.ts";

export const RETRY_BACKOFF = { baseMs: 200, capMs: 30_000, jitter: 0.5 };
const MAX_MESSAGE_CHARACTERS = 1000;

/** Errors that describe the request itself, so that repeating it cannot help. */
const REJECTIONS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.BadRequest,
  ErrorCode.PermissionDenied,
  ErrorCode.NotFound,
  ErrorCode.AlreadyExists,
  ErrorCode.FailedPrecondition,
  ErrorCode.OpMismatch,
  ErrorCode.ClassMismatch,
  ErrorCode.TargetMismatch,
  ErrorCode.SenderMismatch,
  ErrorCode.ContractInvalid,
  ErrorCode.Unimplemented,
]);

/** The provisioner's refusal of a submission is final, whatever its code. */
export const isRejection = (error: CotalError): boolean =>
  REJECTIONS.has(error.code) ||
  error instanceof SubmissionTooLarge ||
  error.details.some(({ kind, state }) => kind === GOAL_DETAIL && state === "rejected");

type Failure = Pick<RunError, "code" | "message" | "next"> & { readonly outcome?: string | undefined };

export const runErrorOf = ({ code, message, next }: Failure): RunError => ({
  code,
  message: keepStart(message, MAX_MESSAGE_CHARACTERS),
  next,
});

/**
 * The program sees `languageCode` as the error's `code`, and the failure's own code as its `kind`. `L4000` is the
 * general code for a failed step.
 */
export function failedStep(failure: Failure, languageCode = "L4000"): Extract<EffectOutcome, { status: "failed" }> {
  const { next, outcome } = failure;
  const { code: kind, message } = runErrorOf({
    code: failure.code,
    message: next === undefined ? failure.message : `${failure.message}; ${next}`,
  });
  return { status: "failed", error: { code: languageCode, kind, message, ...(outcome && { detail: { outcome } }) } };
}

/** For clean-up requests, where a rejection means that the target has ended or the run has lost access to it. */
export function ignoreRejection(thrown: unknown): undefined {
  if (isRejection(toCotalError(thrown))) return undefined;
  throw thrown;
}

/** Converts what an action's handler returned or threw into an outcome that can always be stored. */
import { nonJsonPath } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, toCotalError } from "../../core/contract/errors.ts";
import { GoalError, type GoalOutcome, MAX_GOAL_BYTES, UncertainOutcome, goalErrorOf } from "../contract/goal.ts";

/** The levels of nesting that a reply adds around an outcome. */
export const ENVELOPE_DEPTH = 8;

export const succeeded = (data: unknown): GoalOutcome => storable({ state: "succeeded", data });

/**
 * Once `signal` has aborted, any error but `UncertainOutcome` means `cancelled`: libraries report aborts in many ways.
 */
export function failed(thrown: unknown, signal: AbortSignal, errorOf: (thrown: unknown) => CotalError): GoalOutcome {
  const isAbortError = signal.aborted && thrown instanceof Error && thrown.name === "AbortError";
  const error = goalErrorOf(errorOf(isAbortError ? signal.reason : thrown));
  if (thrown instanceof UncertainOutcome) return storable({ state: "uncertain", error });
  if (signal.aborted) return storable({ state: "cancelled", error: { ...error, code: ErrorCode.Cancelled } });
  return storable({ state: error.code === ErrorCode.Expired ? "expired" : "failed", error });
}

function storable(outcome: GoalOutcome): GoalOutcome {
  try {
    const text = JSON.stringify(outcome);
    if (Buffer.byteLength(text) > MAX_GOAL_BYTES) {
      throw new CotalError(ErrorCode.ResourceExhausted, `it exceeds the limit of ${MAX_GOAL_BYTES} bytes`);
    }
    const copy = JSON.parse(text) as GoalOutcome;
    // The provisioner would refuse it, and the commit would be retried forever.
    if (copy.error !== undefined && !GoalError.safeParse(copy.error).success) {
      throw new CotalError(ErrorCode.Internal, "it threw a CotalError with an invalid code or next step");
    }
    if (nonJsonPath(copy, "", ENVELOPE_DEPTH) === undefined) return copy;
    throw new CotalError(ErrorCode.Internal, "it is nested too deeply or has a lone surrogate");
  } catch (thrown) {
    const { code, message } = goalErrorOf(toCotalError(thrown));
    return { state: "failed", error: { code, message: `the action ran, but its result cannot be stored: ${message}` } };
  }
}

/** Protects a worker from a provisioner of an earlier release. */
import { refusedBeforeHandler } from "../actions/contract/goal.ts";
import { CotalError, ErrorCode } from "../core/contract/errors.ts";

/** A provisioner up to version 0.7.0 ignores targets, so nothing would have checked that the actor still exists. */
export function missingTarget(attempt: number): CotalError {
  const error = new CotalError(ErrorCode.FailedPrecondition, "the item was leased without its target", {
    next: "check that the pool is registered with its modes and that every provisioner is upgraded, then submit it with a new id",
  });
  return refusedBeforeHandler(error, attempt);
}

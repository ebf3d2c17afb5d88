/** The reasons for refusing a signed artifact. Each is sent as an error detail, so that programs can act on it. */
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../core/contract/errors.ts";

const DETAIL_KIND = "ai.cotal.artifact-refused";
const { ContractInvalid, PermissionDenied, Expired, FailedPrecondition, Conflict } = ErrorCode;

/** For each reason, the error's `code` and `next`. */
const REASONS = {
  malformed: [ContractInvalid, "pass it exactly as it was issued"],
  unsigned: [FailedPrecondition, "ask the operator to sign it with cotal trait sign"],
  mismatch: [PermissionDenied, "check that it belongs to this request"],
  forged: [PermissionDenied, "get the original from its issuer"],
  "foreign-space": [PermissionDenied, "use it in the space that it was issued for"],
  "unknown-key": [PermissionDenied, "ask the operator to register the key with cotal anchor add"],
  "out-of-scope": [PermissionDenied, "check the key's roles and scope with cotal anchor list"],
  "not-yet-valid": [FailedPrecondition, "try again later, or check the clocks"],
  expired: [Expired, "ask its issuer for a new one"],
  revoked: [Expired, "ask its issuer for a new one"],
  replayed: [Conflict, "ask its issuer for a new one"],
  "wrong-holder": [PermissionDenied, "ask its issuer for one of your own"],
  widened: [PermissionDenied, "name only rights that the issuer has"],
  "not-lent": [PermissionDenied, "check what it allows with cotal handle show"],
  "too-deep": [PermissionDenied, "ask an earlier holder to lend to you directly"],
} as const;
/** Why a signed artifact was refused. */
export type RefusalReason = keyof typeof REASONS;

export function artifactRefused(reason: RefusalReason, message: string, advice?: string): CotalError {
  const [code, usualAdvice] = REASONS[reason];
  return new CotalError(code, message, {
    outcome: Outcome.NotExecuted,
    next: advice ?? usualAdvice,
    details: [{ kind: DETAIL_KIND, reason }],
  });
}

/**
 * Returns why a signed artifact was refused, or `undefined` for any other error.
 * @example const lentOrReason = await handlesOf(session).redeem(handle).catch(refusalReason);
 */
export function refusalReason(error: unknown): RefusalReason | undefined {
  const reason = toCotalError(error).details.find(({ kind }) => kind === DETAIL_KIND)?.["reason"];
  return typeof reason === "string" && Object.hasOwn(REASONS, reason) ? (reason as RefusalReason) : undefined;
}

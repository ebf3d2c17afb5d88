/** The reasons why a session cannot take requests for its role, with advice for each (§8.1). */
import { type CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";

/**
 * Why a session cannot take requests for its role. The delivery service is not running (`no-daemon`), too old
 * (`old-daemon`), not responding (`no-answer`) or `busy`, or the credential does not permit it (`old-credential`).
 */
export type TakeCause = "no-daemon" | "old-daemon" | "old-credential" | "no-answer" | "busy";

export const TAKE_CAUSES: Readonly<Record<TakeCause, { readonly message: string; readonly next: string }>> = {
  "no-daemon": {
    message: "cannot take role requests: the delivery service is not running",
    next: "cotal doctor says how to start it; the session retries automatically",
  },
  "old-daemon": {
    message: "cannot take role requests: the delivery service is too old",
    next: "upgrade the delivery service to this client's version",
  },
  "old-credential": {
    message: "cannot take role requests: this credential does not permit it",
    next: "reconnect with a credential that has the role; if this credentials file has it, renew the file",
  },
  "no-answer": {
    message: "cannot take role requests: the delivery service is not responding",
    next: "check it with cotal doctor; the session retries automatically",
  },
  busy: {
    message: "cannot take role requests: the delivery service is busy",
    next: "the session retries automatically; if this persists, check the delivery service's log",
  },
};

const UNSUPPORTED_CODES: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.Unimplemented,
  ErrorCode.NotFound,
  ErrorCode.ContractMismatch,
  ErrorCode.OpMismatch,
]);

export function causeOf(error: CotalError): TakeCause {
  if (error.code === ErrorCode.PermissionDenied) return "old-credential";
  if (UNSUPPORTED_CODES.has(error.code)) return "old-daemon";
  if (error.code === ErrorCode.Unavailable && error.outcome === Outcome.NotExecuted) return "no-daemon";
  return "no-answer";
}

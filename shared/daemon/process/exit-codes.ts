/** A daemon's exit codes, with advice for operators. Every error code maps to exactly one of them. */
import { type ErrorCode, toCotalError } from "../../core/contract/errors.ts";

export const ExitCode = {
  Clean: 0,
  Refused: 1,
  BadConfiguration: 2,
  BrokerUnreachable: 3,
  DrainCutShort: 4,
  /** `EX_SOFTWARE` of sysexits. */
  Internal: 70,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

export const EXIT_CODES: Readonly<Record<ExitCode, { readonly meaning: string; readonly next: string }>> = {
  0: { meaning: "stopped on request, with all work finished", next: "nothing to do" },
  1: {
    meaning: "a precondition failed",
    next: "fix the last error in the log; restarting alone will not help",
  },
  2: { meaning: "the configuration is not valid", next: "correct the variables named in the log" },
  3: {
    meaning: "the broker could not be reached in time",
    next: "check the broker and its address; restarting may help",
  },
  4: {
    meaning: "shutdown was cut short by its deadline or a second signal",
    next: "stored work continues, but calls in progress may have failed; to allow more time, raise COTAL_DRAIN_MS and any container's grace period",
  },
  70: { meaning: "internal error", next: "report the last error in the log" },
};

const { Refused, BadConfiguration, BrokerUnreachable, Internal } = ExitCode;

const BY_ERROR: Readonly<Record<ErrorCode, ExitCode>> = {
  "bad-request": BadConfiguration,
  "unsupported-version": Refused,
  "op-mismatch": Refused,
  "class-mismatch": Refused,
  "target-mismatch": Refused,
  "sender-mismatch": Refused,
  unauthenticated: Refused,
  "permission-denied": Refused,
  "not-found": Refused,
  "already-exists": Refused,
  conflict: Refused,
  "contract-mismatch": Refused,
  "contract-invalid": Refused,
  "failed-precondition": Refused,
  // Startup waits only for the broker and for services reached through it.
  "deadline-exceeded": BrokerUnreachable,
  unavailable: BrokerUnreachable,
  cancelled: Refused,
  expired: Refused,
  unimplemented: Refused,
  "resource-exhausted": Refused,
  internal: Internal,
};

/** Anything other than a `CotalError` counts as an internal error. */
export function exitCodeOf(cause: unknown): ExitCode {
  return BY_ERROR[toCotalError(cause).code];
}

/** The denials that the HTTP routes of unattended services share. A step throws `Denial`, and its route answers with it. */
import { isCode, isStoreFull } from "../../../../shared/core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { type DenialReason, type Denied, denial } from "../../../../shared/user-services/contract/http.ts";

export class Denial extends Error {
  readonly answer: Denied;

  constructor(reason: DenialReason, message: string, next: string) {
    super(message);
    this.answer = denial(reason, message, next);
  }
}

export const changedBody = (): Denial =>
  new Denial("conflict", "this request id was used for another request", "use a new, random request id");

export const approvalRevoked = (endpoint: string): Denial =>
  new Denial(
    "approval-revoked",
    `the service ${endpoint} was revoked`,
    "register with a new request id to propose it again",
  );

/** Returns a thrown `Denial`'s answer. Any other error becomes a 503, after which the client repeats its request. */
export function answerOfDenial(thrown: unknown): Denied {
  if (thrown instanceof Denial) return thrown.answer;
  throw thrown;
}

type Reasons = Readonly<Partial<Record<ErrorCode, DenialReason>>>;

const REASONS: Reasons = {
  [ErrorCode.BadRequest]: "bad-request",
  [ErrorCode.ContractInvalid]: "contract-invalid",
  [ErrorCode.PermissionDenied]: "permission-denied",
  [ErrorCode.ResourceExhausted]: "resource-exhausted",
};

/** Runs one of the handlers of the command `service`, and turns its refusals into denials. */
export async function denyingRefusals<T>(run: () => Promise<T>, more: Reasons = {}): Promise<T> {
  try {
    return await run();
  } catch (thrown) {
    if (!(thrown instanceof CotalError) || thrown.outcome === Outcome.Unknown || isStoreFull(thrown)) throw thrown;
    const reason = more[thrown.code] ?? REASONS[thrown.code];
    if (reason === undefined) throw thrown;
    throw new Denial(reason, thrown.message, thrown.next ?? "correct the request");
  }
}

/** The same for a handler that reads a submitted contract. A missing or unused artifact is the sender's mistake. */
export function denyingContract<T>(run: () => Promise<T>, more: Reasons): Promise<T> {
  return denyingRefusals(run, { [ErrorCode.BadRequest]: "contract-invalid", ...more }).catch((thrown: unknown) => {
    if (!isCode(thrown, ErrorCode.ContractMismatch)) throw thrown;
    const next = "send every artifact of the contract, in its canonical form";
    throw new Denial("contract-invalid", toCotalError(thrown).message, next);
  });
}

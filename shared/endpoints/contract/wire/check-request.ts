/**
 * The request checks that a responder can run without I/O (§13.2, §13.3).
 *
 * Invariants
 * 1. The protocol fixes the order of the checks in `checkRequest`. The provenance headers, subject, version and shape
 *    are checked earlier. Afterwards, `shared/endpoints/server/answer.ts` checks that the target actor's lifecycle is
 *    current, validates the arguments and calls the endpoint's `guard` hook.
 * 2. Every error has the outcome `not-executed`.
 * 3. The caller and its authority come from the subject. The body can never widen them.
 */
import { CotalError, ErrorCode, Outcome, badRequest } from "../../../core/contract/errors.ts";
import { dotForm, type Caller } from "../../../core/contract/principals.ts";
import {
  type CommandContract,
  checkClass,
  checkDigests,
  checkDeadlineAndGoalId,
  rejectBeforeExecution,
} from "./check-contract.ts";
import { checkTarget } from "./check-target.ts";
import { type BodyTarget, DeliveryClass, authDigest } from "./envelope.ts";
import { DetailKind } from "./error-codes.ts";
import { DESCRIBE } from "./names.ts";
import { callerOf } from "./rails.ts";
import type { RequestFrame } from "./read-envelope.ts";
import type { Incarnation } from "./reply-subject.ts";
import { type EndpointRequestSubject, Route } from "./request-subject.ts";

/** A request that agrees with its subject and with its contract. */
export type CheckedRequest = {
  readonly request: RequestFrame;
  readonly caller: Caller;
  /**
   * The actor that the command acts on, not yet checked against the ledger. It is the caller in `self` mode, and
   * `undefined` for an untargeted command.
   */
  readonly target: BodyTarget | undefined;
  /** The digest of the request's `auth` field, if it has one. */
  readonly authDigest: string | undefined;
};

/** Pass `undefined` as `contract` if the endpoint does not have the command. */
export function checkRequest(
  subject: EndpointRequestSubject,
  request: RequestFrame,
  contract: CommandContract | undefined,
  self: Incarnation,
): CheckedRequest {
  checkOp(subject, request);
  if (contract === undefined)
    rejectBeforeExecution(ErrorCode.Unimplemented, `there is no command ${subject.command} here`);
  checkClass(request, contract, DeliveryClass.Ephemeral);
  checkDeadlineAndGoalId(request, contract);
  const caller = callerOf(subject);
  if (request.from.id !== dotForm(caller.principal)) {
    rejectBeforeExecution(ErrorCode.SenderMismatch, "from.id is not the subject's sender");
  }
  checkBind(subject, request, self);
  const target = checkTarget(subject, request, contract);
  checkDigests(request, contract);
  return { request, caller, target, authDigest: authDigest(request.auth) };
}

export function checkOp(subject: Pick<EndpointRequestSubject, "endpoint" | "command">, { op }: RequestFrame): void {
  if (op.endpoint === subject.endpoint && op.command === subject.command) return;
  rejectBeforeExecution(ErrorCode.OpMismatch, "op does not match the subject");
}

/** A caller sets `bind` to require one instance at one epoch. Rejects the request if this process is not that one. */
function checkBind(subject: EndpointRequestSubject, { bind }: RequestFrame, self: Incarnation): void {
  if (bind === undefined) return;
  if (subject.command === DESCRIBE) throw badRequest("a describe request cannot be bound to an instance");
  if (subject.route === Route.All) throw badRequest("a scatter request cannot be bound to an instance");
  if (subject.route === Route.Inst && bind.instanceId !== subject.instanceId) {
    throw badRequest("bind and the subject name different instances");
  }
  if (bind.instanceId !== self.instanceId) {
    throw bindRefused(ErrorCode.FailedPrecondition, "the request is bound to another instance");
  }
  if (bind.epoch !== self.epoch)
    throw bindRefused(ErrorCode.Expired, "the request is bound to another epoch of this instance");
}

function bindRefused(code: ErrorCode, message: string): CotalError {
  return new CotalError(code, message, {
    outcome: Outcome.NotExecuted,
    next: "resolve the endpoint again and retry; the command did not run",
    details: [{ kind: DetailKind.BindRefused }],
  });
}

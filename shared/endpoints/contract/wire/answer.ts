/**
 * Validates a reply against the call that is waiting for it (§13.2, §13.3).
 *
 * Invariants
 * 1. The responder's identity comes from the subject. The subject, caller, nonce and id must all match the call.
 * 2. A call with `bind` names one incarnation (instance and epoch) and accepts a result only from it. A `bind-refused`
 *    error means "I am not that incarnation", so it is accepted only from a different one.
 * 3. A rejected reply becomes an error whose `outcome` says whether the command ran. If the wrong incarnation answered,
 *    the outcome is taken from its reply. Otherwise it is `unknown`.
 */
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { type Bind, type EndpointReply } from "./envelope.ts";
import { DetailKind } from "./error-codes.ts";
import { outcomeOf } from "./outcome.ts";
import type { CallTail } from "./rails.ts";
import { readReply } from "./read-envelope.ts";
import { type EndpointReplySubject, type Incarnation, isSameCaller, parseReplySubject } from "./reply-subject.ts";

export type AwaitedCall = CallTail & {
  readonly space: string;
  readonly endpoint: string;
  readonly id: string;
  readonly bind?: Bind;
};

export type Answer =
  | { readonly ok: true; readonly by: Incarnation; readonly reply: EndpointReply }
  /** `isForAnotherCall` means that only the id is wrong, as in a repeated reply to an earlier call with this nonce. */
  | { readonly ok: false; readonly error: CotalError; readonly isForAnotherCall?: true };

export function readAnswer(call: AwaitedCall, subject: string, bytes: Uint8Array): Answer {
  const responder = parseReplySubject(subject);
  if (responder === undefined || !isReplyTo(call, responder)) {
    return reject(ErrorCode.Internal, "the reply's subject does not match this call", Outcome.Unknown);
  }
  const read = readReply(bytes);
  if (!read.ok) return read;
  const { reply } = read;
  // A responder that could not parse the request has no id to echo. The nonce still identifies the call.
  const isParseFailure = !reply.ok && reply.id === "";
  if (reply.id !== call.id && !isParseFailure) {
    const rejection = reject(ErrorCode.Internal, "the reply's id does not match this call", Outcome.Unknown);
    return { ...rejection, isForAnotherCall: true };
  }
  return (call.bind && checkBinding(call.bind, responder, reply)) ?? { ok: true, by: incarnationOf(responder), reply };
}

function isReplyTo(call: AwaitedCall, reply: EndpointReplySubject): boolean {
  return (
    reply.nonce === call.nonce &&
    reply.space === call.space &&
    reply.endpoint === call.endpoint &&
    isSameCaller(reply, call)
  );
}

/** Returns a rejection if the reply breaks invariant 2, or `undefined` if it is acceptable. */
function checkBinding(bind: Bind, responder: EndpointReplySubject, reply: EndpointReply): Answer | undefined {
  const isFromBoundIncarnation = responder.instanceId === bind.instanceId && responder.epoch === bind.epoch;
  const rejectsBind = !reply.ok && reply.error.details?.some(({ kind }) => kind === DetailKind.BindRefused) === true;
  if (isFromBoundIncarnation && rejectsBind) {
    // The reply contradicts itself. Believing that the command did not run could make the caller run it twice.
    return reject(ErrorCode.Internal, "the bound incarnation rejected a bind that names it", Outcome.Unknown);
  }
  if (isFromBoundIncarnation || rejectsBind) return undefined;
  const code = responder.instanceId === bind.instanceId ? ErrorCode.Expired : ErrorCode.FailedPrecondition;
  return reject(
    code,
    "the reply came from an incarnation other than the bound one",
    outcomeOf({ seen: "reply", reply }),
    [{ kind: DetailKind.UnboundResponder, ...incarnationOf(responder) }],
  );
}

function incarnationOf({ instanceId, epoch }: Incarnation): Incarnation {
  return { instanceId, epoch };
}

function reject(
  code: ErrorCode,
  message: string,
  outcome: Outcome,
  details: readonly { readonly kind: string }[] = [],
): Extract<Answer, { ok: false }> {
  return { ok: false, error: new CotalError(code, message, { outcome, details }) };
}

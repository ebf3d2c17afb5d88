/**
 * Determines whether a failed command took effect (§13.3).
 *
 * Invariants
 * 1. Only the responder sets the outcome in a reply. For local failures, the caller derives it from what it observed.
 * 2. `not-executed` is reported only when certain, because callers rely on it to retry writes.
 */
import { Outcome } from "../../../core/contract/errors.ts";
import type { EndpointReply } from "./envelope.ts";

/** The stage at which a request failed in the responder. */
export const DispatchStage = {
  BeforeDispatch: "before-dispatch",
  /** The handler threw. */
  InHandler: "in-handler",
  /** The handler had returned. */
  AfterHandler: "after-handler",
} as const;
export type DispatchStage = (typeof DispatchStage)[keyof typeof DispatchStage];

/**
 * Returns the outcome for an error reply. If the handler threw, its `stated` outcome is used, defaulting to `unknown`.
 * It cannot claim `not-executed` once an effect may have begun.
 */
export function responderOutcome(stage: DispatchStage, stated?: Outcome, effectMayHaveBegun = false): Outcome {
  if (stage === DispatchStage.BeforeDispatch) return Outcome.NotExecuted;
  if (stage === DispatchStage.AfterHandler) return Outcome.Executed;
  const isUnsafeClaim = stated === Outcome.NotExecuted && effectMayHaveBegun;
  return stated === undefined || isUnsafeClaim ? Outcome.Unknown : stated;
}

/** What a caller observed before a call failed locally. */
export type CallObservation =
  | { readonly seen: "unpublished" }
  /** A reply arrived, but the caller rejected it. */
  | { readonly seen: "reply"; readonly reply: EndpointReply }
  /**
   * A NATS no-responders status. `onReservedSubject` means that it arrived on the reply-to
   * subject that responders may not publish to. Only then does it prove that no one received the request.
   */
  | { readonly seen: "no-responders"; readonly onReservedSubject: boolean }
  /** No reply arrived, or the connection closed after the request was sent. */
  | { readonly seen: "nothing" };

export function outcomeOf(observed: CallObservation): Outcome {
  switch (observed.seen) {
    case "unpublished":
      return Outcome.NotExecuted;
    case "reply":
      return replyOutcome(observed.reply);
    case "no-responders":
      return observed.onReservedSubject ? Outcome.NotExecuted : Outcome.Unknown;
    case "nothing":
      return Outcome.Unknown;
  }
}

/** An error reply without an outcome means `unknown`. */
export function replyOutcome(reply: EndpointReply): Outcome {
  return reply.ok ? Outcome.Executed : (reply.error.outcome ?? Outcome.Unknown);
}

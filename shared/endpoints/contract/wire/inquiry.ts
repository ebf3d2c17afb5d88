/**
 * An inquiry asks an instance what became of one of the caller's own requests. It is a `describe` request with the extra
 * envelope field `inquiry`, so every client may send one, and an instance that ignores the field executes nothing.
 */
import { z } from "zod";
import { Outcome } from "../../../core/contract/errors.ts";
import { COMMAND_TOKEN, ID_TOKEN } from "../../../core/contract/grammar.ts";
import { EndpointReply } from "./envelope.ts";

/** The longest time for which an instance delays its answer to an inquiry with `wait`. */
export const INQUIRY_WAIT_MS = 2000;

/**
 * An instance refuses a request whose envelope field `knownRevision` is below its own registration revision, because the
 * request may have been withdrawn before the instance existed. This error detail has the revision to send instead.
 */
export const LATER_INSTANCE_DETAIL = "ai.cotal.ep.later-instance";

/** Returns the instance's registration revision if the reply is such a refusal. */
export function laterInstanceIn(reply: EndpointReply): number | undefined {
  if (reply.ok || reply.error.outcome !== Outcome.NotExecuted) return undefined;
  const revision = reply.error.details?.find(({ kind }) => kind === LATER_INSTANCE_DETAIL)?.["registrationRevision"];
  return typeof revision === "number" ? revision : undefined;
}

const attempt = z.int().nonnegative();

export const Inquiry = z.object({
  command: z.string().regex(COMMAND_TOKEN),
  id: z.string().regex(ID_TOKEN),
  /** The request's envelope field `attempt`, or 0 if it had none. Without this, any attempt that may have run matches. */
  attempt: attempt.optional(),
  /** If the handler is running, delays the answer until it ends. */
  wait: z.boolean().optional(),
  /** If there is no record, makes the instance refuse this request from now on, unless its `attempt` is at least this. */
  refuseBelow: attempt.optional(),
});
export type Inquiry = z.infer<typeof Inquiry>;

export const InquiryAnswer = z.discriminatedUnion("state", [
  z.object({ state: z.literal("running") }),
  z.object({ state: z.literal("replied"), reply: EndpointReply }),
  /** The command is a read, so its replies are not remembered. */
  z.object({ state: z.literal("repeatable") }),
  /** This does not mean "not executed": another instance may have run the request, or this one may have forgotten it. */
  z.object({
    state: z.literal("no-record"),
    /** The instance would still have a record of this request if it had arrived within this time. */
    coversMs: z.number(),
    /** Whether `refuseBelow` has taken effect. */
    refuses: z.boolean(),
  }),
]);
export type InquiryAnswer = z.infer<typeof InquiryAnswer>;

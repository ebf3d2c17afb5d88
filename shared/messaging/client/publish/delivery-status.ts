/**
 * Implements `session.proof`: counts the messages waiting for this actor, and traces a sent message's delivery.
 *
 * A trace fetches up to `MAX_PAGES` pages of recipients. `whole` is false if the list is incomplete.
 */
import { CotalError, ErrorCode, Outcome, malformedReply } from "../../../core/contract/errors.ts";
import { EndpointName } from "../../../endpoints/contract/wire/grammar.ts";
import {
  DeliveryStatusAnswer,
  type DeliveryStatusArgs,
  type TracedMessage,
} from "../../contract/delivery-status-shapes.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { Identity } from "../../../identity/client/identity.ts";
import type { Proofs } from "../../../sdk/session/types.ts";
import type { DeliveryCommand } from "../../../endpoints/client/builtin-digests.ts";

/** Each page has up to 64 recipients. */
const MAX_PAGES = 160;

type About<A extends DeliveryStatusAnswer["about"]> = Extract<DeliveryStatusAnswer, { readonly about: A }>;

export function createDeliveryStatus(call: Call, mode: Identity["mode"], deadlineMs: number): Proofs {
  const request = async <A extends DeliveryStatusAnswer["about"]>(
    about: A,
    args: DeliveryStatusArgs,
  ): Promise<About<A>> => {
    if (mode === "open") throw openSpaceError();
    const { data } = await call(EndpointName.Delivery, "proof" satisfies DeliveryCommand, args, { deadlineMs });
    const reply = DeliveryStatusAnswer.safeParse(data);
    if (reply.success && isAbout(reply.data, about)) return reply.data;
    throw malformedReply("the delivery status reply is malformed");
  };
  /** Fetches the remaining pages of a post's recipients. They are `shown` only to those who may read its channel. */
  const withAllRecipients = async (message: TracedMessage, id: string): Promise<TracedMessage> => {
    if (message.kind !== "chat" || !message.recipients.shown) return message;
    const list = [...message.recipients.list];
    let { after, whole } = message.recipients;
    for (let pages = 1; after !== undefined && pages < MAX_PAGES; pages += 1) {
      const { found } = await request("message", { about: "message", id, kind: "chat", seq: message.seq, after });
      const [next] = found;
      const page = next?.kind === "chat" && next.recipients.shown ? next.recipients : undefined;
      list.push(...(page?.list ?? []));
      whole &&= page?.whole === true;
      after = page?.after;
    }
    return { ...message, recipients: { shown: true, list, whole: whole && after === undefined } };
  };
  return {
    pending: () => request("inbox", { about: "inbox" }),
    trace: async (message) => {
      const { id, kind, seq } = message;
      const location = kind === undefined || seq === undefined ? {} : { kind, seq };
      const reply = await request("message", { about: "message", id, ...location });
      const found: TracedMessage[] = [];
      for (const match of reply.found) found.push(await withAllRecipients(match, id));
      return { ...reply, found };
    },
  };
}

function isAbout<A extends DeliveryStatusAnswer["about"]>(reply: DeliveryStatusAnswer, about: A): reply is About<A> {
  return reply.about === about;
}

function openSpaceError(): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, "delivery status is not available in an open space", {
    outcome: Outcome.NotExecuted,
    next: "ask the recipient, or use a space with authentication",
  });
}

/**
 * The layout of model agents' conversations in their stream. Each round has one subject, and each of its entries is a message.
 *
 * The subject's tokens are digests of everything by which a round is read or erased, so no index is needed. They start with
 * those that an agent's read knows, because the broker searches its subjects from the left.
 */
import { z } from "zod";
import { spaceSubjects } from "../core/contract/subjects.ts";
import { ConversationEntry } from "./contract/conversations.ts";
import { RequestRef, RequestTarget, shortDigest } from "./contract/requests.ts";

/** Where a round belongs. */
export const RoundPlace = z.object({
  conversation: z.union([
    z.object({ agent: z.string(), name: z.string() }),
    /** That of a thread. */
    z.object({ senderUid: z.string(), to: RequestTarget, id: z.string() }),
  ]),
  sender: z.string(),
  /** The id of a request's message, or the `id` of the `RoundRef`. */
  id: z.string(),
  /** For a request. `thread` has the form that a tombstone keeps, and `ancestors` is set for a child. */
  request: z
    .object({ senderUid: z.string(), thread: z.string(), ancestors: z.array(RequestRef).optional() })
    .optional(),
});
export type RoundPlace = z.infer<typeof RoundPlace>;

export const EntryRow = ConversationEntry.omit({ round: true }).extend({
  v: z.literal(1),
  place: RoundPlace,
  /** Higher than the index of this entry, and of all that the round had before it. */
  nextIndex: z.int(),
});
export type EntryRow = z.infer<typeof EntryRow>;

/** Selects rounds. A field that is left out matches all. */
export type RoundFilter = {
  /** An agent's own conversations, or those of a sender's threads. */
  readonly scope?: { readonly agent: string } | { readonly sender: string };
  /** `null` is for rounds that are not requests. */
  readonly thread?: string | null;
  readonly conversation?: RoundPlace["conversation"];
  readonly sender?: string;
  readonly id?: string;
  /** The root of a child's tree. `null` is for rounds that are not children. */
  readonly rootSender?: string | null;
  readonly rootId?: string | null;
};

export function roundsSubject(space: string, filter: RoundFilter): string {
  const { scope, thread, conversation, sender, id, rootSender, rootId } = filter;
  const tokenOf = (value: unknown): string => {
    if (value === undefined) return "*";
    return value === null ? "_" : shortDigest(value);
  };
  return spaceSubjects(space).conv(
    [scope, thread, conversation, sender, id, rootSender, rootId].map(tokenOf).join("."),
  );
}

/** The rounds that are in the same conversation. An agent's own can have rounds of many threads. */
export function conversationOf({ conversation, sender, request }: RoundPlace): RoundFilter {
  if ("agent" in conversation) return { scope: { agent: conversation.agent }, conversation };
  return { scope: { sender }, thread: request?.thread ?? null, conversation };
}

export function roundSubject(space: string, place: RoundPlace): string {
  const { sender, id, request: { thread = null, ancestors: [root] = [] } = {} } = place;
  const [rootSender, rootId] = [root?.sender ?? null, root?.messageId ?? null];
  return roundsSubject(space, { ...conversationOf(place), thread, sender, id, rootSender, rootId });
}

/** The stream can also have the messages with which an erasure compacts it. Their subjects have one token after `conv`. */
export const isRoundSubject = (subject: string): boolean => subject.split(".").length > 4;

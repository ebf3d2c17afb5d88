/**
 * The row that says whether an actor's inbox is awake or asleep. An inbox is the actor's two consumers: of direct
 * messages (`dm`) and of copies of posts (`dlv`). While it sleeps, this row holds their positions, and they are deleted.
 * `services/auth/README.md` has the design.
 */
import { z } from "zod";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";

const count = z.int().nonnegative();

/** Times are in epoch milliseconds. */
const StoredPosition = z.object({
  /** The first stream sequence that has not been delivered. Everything that was delivered is settled. */
  next: count.min(1),
  /** Where and when the inbox began. Earlier messages were for an earlier actor with the same name. */
  startSeq: count,
  createdAt: z.number(),
  deliveredAt: z.number().optional(),
  settledAt: z.number().optional(),
});

/** Version 0.6.0 could store a position before the inbox's start, which would expose an earlier actor's messages. */
export const InboxPosition = StoredPosition.overwrite((stored) => ({
  ...stored,
  next: Math.max(stored.next, stored.startSeq),
}));
export type InboxPosition = z.infer<typeof InboxPosition>;

export const AwakeInbox = z.object({
  v: z.literal(1),
  state: z.literal("awake"),
  /** No token that can read the inbox is valid after this Unix time. */
  usableUntil: count,
});

export const SleepingInbox = z.object({
  v: z.literal(1),
  state: z.literal("asleep"),
  dm: InboxPosition,
  dlv: InboxPosition,
  /** When the positions were read, in epoch milliseconds. */
  sleptAt: z.number(),
  /** Until this Unix time, a process that was interrupted may still delete the consumers. 0 if none was. */
  deletableUntil: count,
});
export type SleepingInbox = z.infer<typeof SleepingInbox>;

export const InboxRow = z.discriminatedUnion("state", [AwakeInbox, SleepingInbox]);
export type InboxRow = z.infer<typeof InboxRow>;

/** A key of the records bucket. */
export const inboxKey = (uid: string): string => recordKey("inbox", { uid });

/**
 * The rows about inboxes. An inbox is an actor's two consumers: of direct messages (`dm`) and of copies of posts (`dlv`).
 * `services/auth/README.md` has the design.
 */
import { z } from "zod";
import { type Caller, principal } from "../../core/contract/principals.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";

export const INBOX_PARTS = ["dm", "dlv"] as const;
export type InboxPart = (typeof INBOX_PARTS)[number];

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

/** A position before the inbox's start would expose an earlier actor's messages, so it is read as that start. */
export const InboxPosition = StoredPosition.overwrite((stored) => ({
  ...stored,
  next: Math.max(stored.next, stored.startSeq),
}));
export type InboxPosition = z.infer<typeof InboxPosition>;

/** An inbox that has its consumers. */
export const AwakeInbox = z.object({
  v: z.literal(1),
  state: z.literal("awake"),
  /** No token that can read the inbox is valid after this Unix time. */
  usableUntil: count,
  /** Set while the inbox sleeps, which gives its consumers one replica. */
  isIdle: z.boolean().optional(),
});

/** An inbox without consumers, such as one that was restored from a backup. */
export const SleepingInbox = z.object({
  v: z.literal(1),
  state: z.literal("asleep"),
  dm: InboxPosition,
  dlv: InboxPosition,
  /** When the positions were read, in epoch milliseconds. */
  sleptAt: z.number(),
});
export type SleepingInbox = z.infer<typeof SleepingInbox>;

export const InboxRow = z.discriminatedUnion("state", [AwakeInbox, SleepingInbox]);
export type InboxRow = z.infer<typeof InboxRow>;

/** A key of the records bucket. */
export const inboxKey = (uid: string): string => recordKey("inbox", { uid });

export const isIdle = (row: InboxRow | undefined): boolean => row?.state === "awake" && row.isIdle === true;

/** Where a consumer continues if it is lost. Times are in epoch milliseconds, by the broker's clock. */
export const SavedPosition = StoredPosition.pick({ startSeq: true, createdAt: true }).extend({
  v: z.literal(1),
  /** Every earlier message of this consumer has been acknowledged. */
  next: count.min(1),
  /** When `next` was read. A message that was stored later, but has a lower sequence, has reused a lost one. */
  readAt: z.number(),
  /** Whether the consumer has one replica, or is changing its replicas. Otherwise `next` is not kept current. */
  isSingle: z.boolean(),
  /** The name of the broker that has the only replica, once that is known. */
  broker: z.string().optional(),
  /** Distinguishes the consumer from earlier ones of the same name. */
  consumerCreatedAt: z.number().optional(),
});
export type SavedPosition = z.infer<typeof SavedPosition>;

/** A key of the records bucket. */
export const positionKey = ({ principal: { owner, actor }, uid }: Caller, part: InboxPart): string =>
  recordKey("inboxpos", { owner, actor, uid, id: part });

/** One of an inbox's two consumers. */
export type InboxConsumer = { readonly owner: Caller; readonly part: InboxPart };

/** The inverse of `positionKey`. */
export function consumerOfKey(key: string): InboxConsumer {
  const [, owner = "", actor = "", uid = "", last] = key.split(".");
  const part = INBOX_PARTS.find((each) => each === last);
  if (part === undefined) throw new Error(`${key} is not the key of a saved position`);
  return { owner: { principal: principal(owner, actor), uid }, part };
}

/** The key of the `InboxSetting`, in the records bucket. Without that row, an inbox has three replicas. */
export const INBOX_SETTING_KEY = "limits.inboxes";

export const InboxSetting = z.object({ replicas: z.union([z.literal(1), z.literal(3)]) });

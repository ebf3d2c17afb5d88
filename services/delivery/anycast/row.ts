/**
 * The KV row that records who took a role request, or that its sender cancelled it, and the rules for taking (§8.1).
 *
 * Invariants
 * 1. A row is created once and updated only by compare-and-set, so exactly one of a racing take and cancel wins.
 * 2. The sender is told who took the request by a direct message, called a notice. A notice stays in `owed` until it
 *    is published.
 * 3. Client-supplied values are bounded, so a row always fits in its bucket.
 */
import { z } from "zod";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import type { AnycastStatus, TakeCode } from "../../../shared/messaging/contract/anycast.ts";

const Party = z.strictObject({ id: z.string(), name: z.string() });
export type Party = z.infer<typeof Party>;

const counter = z.int().min(1);

export const PendingNotice = z.strictObject({
  rev: counter,
  /** Time of the event. It is stored so that every publisher produces the same bytes. */
  at: z.number(),
  event: z.enum(["taken", "redelivered"]),
  taker: Party,
  previous: Party.optional(),
  /** Last sequence on the sender's notice subject when this was queued. The search for a duplicate starts after it. */
  after: z.int().min(0).default(0),
});
export type PendingNotice = z.infer<typeof PendingNotice>;

const base = {
  v: z.literal(1),
  /** The request's id, as returned by `boundedRequestId`. */
  id: z.string(),
  role: z.string(),
  /** The sender, as `owner.actor`. */
  sender: z.string(),
  /** Notices are numbered per row. This is the latest one's number, or 0. */
  rev: z.int().min(0),
  owed: z.array(PendingNotice),
  /** Epoch milliseconds of the take or the cancel. */
  at: z.number(),
  /** When the sweep first saw that the request had left the queue. */
  offAt: z.number().optional(),
} as const;

export const TakenRow = z.strictObject({
  ...base,
  state: z.literal("taken"),
  taker: Party,
  /** JetStream's delivery count at the latest take. */
  count: counter,
  /** The holder that had the request before it was redelivered to `taker`. */
  previous: Party.optional(),
});
export type TakenRow = z.infer<typeof TakenRow>;

/** Whether a cancelled request has been deleted from the queue yet. */
export const Removal = z.enum(["pending", "deleted", "already-gone"]);
export const CancelledRow = z.strictObject({ ...base, state: z.literal("cancelled"), removal: Removal });
export type CancelledRow = z.infer<typeof CancelledRow>;

export const AnycastRow = z.discriminatedUnion("state", [TakenRow, CancelledRow]);
export type AnycastRow = z.infer<typeof AnycastRow>;

/** Maximum pending notices per row. A take that would add another gets `busy`. */
export const MAX_PENDING_NOTICES = 32;

const MAX_ID_LENGTH = 512;

/** Replaces a long request id with its digest. A sender can make an id as large as a message. */
export function boundedRequestId(id: string): string {
  return id.length > MAX_ID_LENGTH ? digestOf(new TextEncoder().encode(id)) : id;
}

export type StoredRequest = {
  readonly role: string;
  readonly sender: string;
  /** `undefined` if the message is invalid, in which case it cannot be taken. */
  readonly id: string | undefined;
};

/** False if the row belongs to an earlier request whose sequence was reused after a stream rollback. */
export function isRowOf(row: AnycastRow, { sender, role, id = "" }: StoredRequest): boolean {
  return row.sender === sender && row.role === role && row.id === boundedRequestId(id);
}

export type Take = { readonly holder: Party; readonly count: number };

export type Decision =
  /** A repeat of a successful take. Nothing needs writing. */
  | { readonly kind: "held" }
  | { readonly kind: "write"; readonly row: TakenRow }
  | { readonly kind: "refused"; readonly code: TakeCode };

/**
 * Decides a take (§8.1). `count` is JetStream's delivery count, so a higher one supersedes an earlier take. When a new
 * row replaces one from before a stream rollback, `firstNoticeNumber` continues its numbers, to keep notice IDs unique.
 */
export function decideTake(
  found: AnycastRow | undefined,
  request: StoredRequest & { readonly id: string },
  { holder, count }: Take,
  now: number,
  firstNoticeNumber = 1,
): Decision {
  if (found === undefined) {
    const { role, sender } = request;
    const owed: PendingNotice[] = [{ rev: firstNoticeNumber, at: now, event: "taken", taker: holder, after: 0 }];
    const id = boundedRequestId(request.id);
    return {
      kind: "write",
      row: { v: 1, id, role, sender, state: "taken", taker: holder, count, at: now, rev: firstNoticeNumber, owed },
    };
  }
  if (found.state === "cancelled") return { kind: "refused", code: "cancelled" };
  const isSameHolder = found.taker.id === holder.id;
  if (isSameHolder && count === found.count) return { kind: "held" };
  if (count <= found.count) return { kind: "refused", code: "taken" };
  if (isSameHolder) return { kind: "write", row: { ...found, taker: holder, count, at: now } };
  if (found.owed.length >= MAX_PENDING_NOTICES) return { kind: "refused", code: "busy" };
  const rev = found.rev + 1;
  const previous = found.taker;
  const owed: PendingNotice[] = [
    ...found.owed,
    { rev, at: now, event: "redelivered", taker: holder, previous, after: 0 },
  ];
  return { kind: "write", row: { ...found, taker: holder, previous, count, at: now, rev, owed } };
}

/** Sets `after` (see `PendingNotice`) on the notices that `row` has and its earlier version `before` did not. */
export function withNoticeSearchStart(row: TakenRow, before: AnycastRow | undefined, after: number): TakenRow {
  const previousRev = before?.rev ?? 0;
  return { ...row, owed: row.owed.map((notice) => (notice.rev > previousRev ? { ...notice, after } : notice)) };
}

export function cancelledRow(request: StoredRequest, now: number): CancelledRow {
  const { role, sender, id } = request;
  const storedId = id === undefined ? "" : boundedRequestId(id);
  return { v: 1, id: storedId, role, sender, state: "cancelled", removal: "pending", at: now, rev: 0, owed: [] };
}

/** The status shown to the sender. `isCurrent` is false if the queue's stream has since been recreated. */
export function statusOf(seq: number, row: AnycastRow, isCurrent: boolean): AnycastStatus {
  const { role } = row;
  if (row.state === "taken") {
    const { taker, previous, at } = row;
    return { state: "taken", seq, role, taker, ...(previous === undefined ? {} : { previous }), at };
  }
  // The request was deleted with its stream, even if the row does not say so yet.
  const removal = row.removal === "pending" && !isCurrent ? "already-gone" : row.removal;
  return { state: "cancelled", seq, role, removal };
}

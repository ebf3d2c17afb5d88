/**
 * Pages through channel history via the delivery service (§7, §8).
 *
 * Stored messages are validated like live ones and must belong to the requested channel. Invalid ones are counted and
 * skipped.
 */
import { keepStart } from "../../../core/contract/shorten.ts";
import { DeliveryKind } from "../../../core/contract/subjects.ts";
import { type Delivery, RejectReason, readDelivery } from "../../contract/message.ts";
import { type CotalError, malformedReply } from "../../../core/contract/errors.ts";
import { type Events, Rail } from "../events.ts";
import type { Reads } from "../reads.ts";

export type HistoryRange = {
  readonly fromSeq?: number;
  /** Epoch ms. */
  readonly sinceMs?: number;
  readonly upToSeq?: number;
  readonly limit?: number;
};

export type StoredDelivery = { readonly delivery: Delivery; readonly seq: number; readonly storedAt: number };

const PAGE = 500;
const encoder = new TextEncoder();

/** The messages of a range, oldest first. */
export async function* readHistory(
  reads: Reads,
  events: Events,
  space: string,
  channel: string,
  range: HistoryRange,
): AsyncGenerator<StoredDelivery, void, undefined> {
  let remaining = range.limit ?? Number.POSITIVE_INFINITY;
  let { fromSeq, sinceMs } = range;
  while (remaining > 0) {
    const page = await reads.history({
      channel,
      limit: Math.min(PAGE, remaining),
      ...(fromSeq === undefined ? {} : { fromSeq }),
      ...(sinceMs === undefined ? {} : { sinceMs }),
      ...(range.upToSeq === undefined ? {} : { upToSeq: range.upToSeq }),
    });
    for (const stored of page.messages) {
      if (range.upToSeq !== undefined && stored.seq > range.upToSeq) continue;
      const delivery = validate(events, space, channel, stored);
      if (delivery === undefined) continue;
      yield { delivery, seq: stored.seq, storedAt: stored.storedAt };
      remaining -= 1;
      if (remaining <= 0) return;
    }
    if (page.nextSeq === undefined) return;
    if (page.nextSeq <= (fromSeq ?? -1)) throw stuckCursorError(channel);
    fromSeq = page.nextSeq;
    // Later pages start at a sequence, not a time.
    sinceMs = undefined;
  }
}

/** Returns the last `count` messages, oldest first. With `endSeq`, only those up to that sequence count. */
export async function readLastMessages(
  reads: Reads,
  events: Events,
  space: string,
  channel: string,
  count: number,
  endSeq?: number,
): Promise<StoredDelivery[]> {
  let found: StoredDelivery[] = [];
  let upToSeq = endSeq;
  while (found.length < count) {
    const last = Math.min(PAGE, count - found.length);
    const page = await reads.history({ channel, last, ...(upToSeq === undefined ? {} : { upToSeq }) });
    const older = page.messages.flatMap((stored) => {
      const delivery = validate(events, space, channel, stored);
      return delivery === undefined ? [] : [{ delivery, seq: stored.seq, storedAt: stored.storedAt }];
    });
    found = [...older, ...found];
    const next: number | undefined = page.olderUpToSeq ?? olderThan(page, last);
    if (next === undefined || next < 1) break;
    if (upToSeq !== undefined && next >= upToSeq) throw stuckCursorError(channel);
    upToSeq = next;
  }
  return found;
}

/** Returns where the next older page ends. A partial page means that there is none. */
export function olderThan(page: Awaited<ReturnType<Reads["history"]>>, requested: number): number | undefined {
  const first = page.messages[0]?.seq;
  return first === undefined || page.messages.length + (page.unreadable ?? 0) < requested ? undefined : first - 1;
}

function validate(
  events: Events,
  space: string,
  channel: string,
  stored: { readonly subject: string; readonly data: string; readonly headers?: readonly string[] | undefined },
): Delivery | undefined {
  const read = readDelivery(stored.subject, encoder.encode(stored.data), stored.headers ?? []);
  if (!read.ok) {
    events.rejected(Rail.History, read.reason, read.detail);
    return undefined;
  }
  const { subject } = read.delivery;
  if (subject.space === space && subject.kind === DeliveryKind.Chat && subject.rest === channel) return read.delivery;
  events.rejected(Rail.History, RejectReason.MalformedSubject, "stored under another channel");
  return undefined;
}

const stuckCursorError = (channel: string): CotalError =>
  malformedReply(`the history cursor of ${keepStart(channel, 80)} did not advance`);

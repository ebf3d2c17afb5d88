/**
 * Removes the messages that arrive for a request after it was erased. The broker stores a reply without asking this
 * service, so each erased request has a row that makes every process look for one, for as long as a request can be open.
 */
import { z } from "zod";
import { repeat } from "../../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../../shared/core/async/timings.ts";
import { bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { streamState } from "../../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import { recordFilter, recordKey } from "../../../../shared/endpoints/rows/record-kinds.ts";
import type { Delivery } from "../../../../shared/messaging/contract/message.ts";
import { REQUEST_LIMITS } from "../../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { Position, cursorKey, readCursor, survivingSeq } from "../cursors.ts";
import { lookupKey } from "../lookup/lookup.ts";
import { markErasure } from "./mark.ts";
import { type MessageFilter, directMessagesOf, ownMessageId, removeMessages } from "./messages.ts";

const INTERVAL_MS = pollInterval(15_000);
const PAGE_ROWS = 256;
/** With more senders than this, each is checked less often. */
const MAX_CHECKS = 200;
/** With more new direct messages than this, as after an outage, a search of the index costs less than reading them. */
const MAX_SCANNED = 2000;
const CURSOR = "late-replies";

/** The erasure itself removes the direct messages up to the sequence `after`. */
const WatchRow = z.looseObject({
  v: z.literal(1),
  sender: z.object({ owner: z.string(), actor: z.string() }),
  messageId: z.string(),
  after: z.int(),
  until: z.number(),
});
type WatchRow = z.infer<typeof WatchRow>;

/** The watches below `revision` have been checked up to `position` in the direct messages. */
const Checked = z.object({ revision: z.int(), position: Position });
type Checked = z.infer<typeof Checked>;

/** `until` has the end of each watch, by the request's message id. */
type WatchedSender = { readonly sender: Principal; readonly until: Map<string, number>; after: number };

export const lastDirectMessage = async ({ store, space }: RequestContext): Promise<number> =>
  (await streamState(store, spaceNames(space).dm)).lastSeq;

export async function watchForLateReplies(
  context: RequestContext,
  { sender: { owner, actor }, id, messageId }: RequestRow,
  after: number,
): Promise<void> {
  const { maxTimeoutMs } = REQUEST_LIMITS;
  const row: WatchRow = { v: 1, sender: { owner, actor }, messageId, after, until: Date.now() + maxTimeoutMs };
  const options = { ifRevision: 0, ttlSeconds: maxTimeoutMs / 1000 };
  await bucketOf(context, "records").tryPut(recordKey("erased", { owner, actor, id }), row, options);
}

/** What a process knows during one connection to the broker. */
type Watches = {
  readonly connection: number;
  /** By address. The one that was checked longest ago comes first. */
  readonly bySender: Map<string, WatchedSender>;
  nextRevision: number;
  /** As this process has last read or written it. */
  checked: { readonly revision: number; readonly after: number };
};

export function removeLateReplies(context: RequestContext, signal: AbortSignal): void {
  let watches: Watches | undefined;
  void repeat({ delay: INTERVAL_MS, signal, onError: context.telemetry.onError }, async () => {
    if (watches?.connection !== context.connectionChanges()) watches = await startWatching(context);
    const { bySender } = watches;
    await readNewWatches(context, watches);
    if (bySender.size === 0) return;
    const { lastSeq, atMs } = await streamState(context.store, spaceNames(context.space).dm);
    for (const [address, each] of [...bySender].slice(0, MAX_CHECKS)) {
      if (signal.aborted) return;
      if (each.after < lastSeq) await check(context, each, lastSeq);
      each.after = lastSeq;
      for (const [messageId, until] of each.until) if (until < Date.now()) each.until.delete(messageId);
      bySender.delete(address);
      if (each.until.size > 0) bySender.set(address, each);
    }
    const seq = [...bySender.values()].reduce((lowest, { after }) => Math.min(lowest, after), lastSeq);
    await saveChecked(context, watches, { revision: watches.nextRevision, position: { seq, atMs } });
  });
}

async function startWatching(context: RequestContext): Promise<Watches> {
  const { store, space, connectionChanges } = context;
  const watches = { connection: connectionChanges(), bySender: new Map(), nextRevision: 1 };
  const { value: saved } = await readCursor(bucketOf(context, "records"), CURSOR, Checked);
  if (saved === undefined) return { ...watches, checked: { revision: 0, after: 0 } };
  const after = await survivingSeq(store, spaceNames(space).dm, saved.position, await lastDirectMessage(context));
  return { ...watches, checked: { revision: saved.revision, after } };
}

async function readNewWatches(context: RequestContext, watches: Watches): Promise<void> {
  const { bySender, checked } = watches;
  const page = { filter: recordFilter("erased"), cursor: watches.nextRevision, limit: PAGE_ROWS };
  for await (const { value, revision } of bucketOf(context, "records").scan(WatchRow, page)) {
    const { sender, messageId, until } = value;
    const after = revision < checked.revision ? checked.after : value.after;
    const known = bySender.get(dotForm(sender)) ?? { sender, until: new Map(), after };
    known.until.set(messageId, until);
    known.after = Math.min(known.after, after);
    bySender.set(dotForm(sender), known);
    watches.nextRevision = revision + 1;
  }
}

/** What any process has saved is true, so it does not matter whose write is the last. */
async function saveChecked(context: RequestContext, watches: Watches, checked: Checked): Promise<void> {
  const { revision, position } = checked;
  if (revision === watches.checked.revision && position.seq === watches.checked.after) return;
  const records = bucketOf(context, "records");
  const stored = await readCursor(records, CURSOR, Checked);
  if (watches.connection !== context.connectionChanges()) return;
  await records.tryPut(cursorKey(CURSOR), checked, { ifRevision: stored.revision });
  watches.checked = { revision, after: position.seq };
}

async function check(context: RequestContext, { sender, until, after }: WatchedSender, lastSeq: number): Promise<void> {
  const idOf = (delivery: Delivery | undefined): string => (delivery && ownMessageId(sender, delivery)) ?? "";
  const isErased: MessageFilter = (delivery) => until.has(idOf(delivery));
  const isFarBehind = lastSeq - after > MAX_SCANNED;
  const messageIds = new Set(isFarBehind ? until.keys() : []);
  if (!isFarBehind) {
    for await (const { delivery } of directMessagesOf(context, sender, after))
      if (isErased(delivery)) messageIds.add(idOf(delivery));
  }
  const among = [...messageIds].map((messageId) => lookupKey.message(sender, messageId));
  if (among.length === 0) return;
  if ((await removeMessages(context, sender, { among, isErased })).messages > 0) await markErasure(context);
}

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
import { REQUEST_LIMITS } from "../../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { type MessageFilter, messagesOf, ownMessageId, removeMessages } from "./messages.ts";

const INTERVAL_MS = pollInterval(15_000);
const PAGE_ROWS = 256;
/** With more senders than this, each is checked less often. */
const MAX_CHECKS = 200;

/** The erasure itself removes the direct messages up to the sequence `after`. */
const WatchRow = z.looseObject({
  v: z.literal(1),
  sender: z.object({ owner: z.string(), actor: z.string() }),
  messageId: z.string(),
  after: z.int(),
  until: z.number(),
});
type WatchRow = z.infer<typeof WatchRow>;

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

export function removeLateReplies(context: RequestContext, signal: AbortSignal): void {
  /** By address. The one that was checked longest ago comes first. */
  const watched = new Map<string, WatchedSender>();
  let cursor = 1;

  const readNewWatches = async (): Promise<void> => {
    const page = { filter: recordFilter("erased"), cursor, limit: PAGE_ROWS };
    for await (const { value, revision } of bucketOf(context, "records").scan(WatchRow, page)) {
      const { sender, messageId, after, until } = value;
      const known = watched.get(dotForm(sender)) ?? { sender, until: new Map(), after };
      known.until.set(messageId, until);
      known.after = Math.min(known.after, after);
      watched.set(dotForm(sender), known);
      cursor = revision + 1;
    }
  };

  void repeat({ delay: INTERVAL_MS, signal, onError: context.telemetry.onError }, async () => {
    await readNewWatches();
    if (watched.size === 0) return;
    const lastSeq = await lastDirectMessage(context);
    for (const [address, each] of [...watched].slice(0, MAX_CHECKS)) {
      if (signal.aborted) return;
      if (each.after < lastSeq) await check(context, each);
      each.after = lastSeq;
      for (const [messageId, until] of each.until) if (until < Date.now()) each.until.delete(messageId);
      watched.delete(address);
      if (each.until.size > 0) watched.set(address, each);
    }
  });
}

async function check(context: RequestContext, { sender, until, after }: WatchedSender): Promise<void> {
  const isErased: MessageFilter = (delivery) =>
    delivery !== undefined && until.has(ownMessageId(sender, delivery) ?? "");
  for await (const { delivery } of messagesOf(context, sender, after))
    if (isErased(delivery)) return void (await removeMessages(context, sender, isErased));
}

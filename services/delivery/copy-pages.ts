/**
 * The `durable-page` command, with which a member catches up on a backlog of copies faster than by pulling them. Pages
 * are read from the stream, bypassing the member's consumer, so copies are acknowledged by resetting it past them.
 *
 * A request does both: it reads the page that follows the cursor `after`, and acknowledges up to the cursor `handled`.
 * `from` is the sequence at which the first page started, and is the same in every request.
 *
 * Invariants
 * 1. The consumer moves only over copies that the member has handled: every copy before `from` must be acknowledged,
 *    and the request states that the member has handled those from `from` up to `handled`.
 * 2. A cursor includes its copy's time, so it is rejected if the stream has lost that copy and reused the sequence.
 * 3. A page never omits a copy. It ends before one that it cannot include, which the member pulls from its consumer.
 * 4. A consumer reset has no compare-and-set. If two sessions of one actor read at once, one session's reset can undo
 *    the acknowledgements that the other made during this request, and those copies are delivered again.
 */
import { isUtf8 } from "node:buffer";
import type { NatsConnection } from "@nats-io/transport-node";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { type Version, assertBrokerVersion } from "../../shared/core/broker/connection/minimum-version.ts";
import { durableState } from "../../shared/core/broker/consumers/durable-state.ts";
import { type PageEntry, directPage } from "../../shared/core/broker/storage/pages.ts";
import { leaderGet, leaderNext } from "../../shared/core/broker/storage/reads.ts";
import type {
  CopyCursor,
  DurablePageAnswer,
  DurablePageArgs,
  PagedCopy,
} from "../../shared/messaging/contract/delivery-shapes.ts";
import { jsApi } from "../../shared/core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { Header } from "../../shared/core/contract/headers.ts";
import { parseSubject } from "../../shared/core/contract/subjects.ts";
import { type ReadAcl, storedAcl } from "./mediator/read-list.ts";
import { maxReplyBytes } from "./mediator/reply-limits.ts";
import { type ConsumerLocation, copiesLocation } from "./status/tiers.ts";
import type { Caller } from "../../shared/core/contract/principals.ts";

/** The first nats-server version that can reset a consumer. */
const RESET_VERSION: Version = [2, 14];
const PAGE_BYTES = 900_000;
/** Allowance for a copy's numbers and punctuation in the reply. */
const COPY_OVERHEAD = 64;
const SOURCE_HEADERS = new RegExp(`\r\n${Header.SourceSubject}: (\\S+)\r\n${Header.SourceSequence}: (\\d+)`);

export async function copyPage(
  store: NatsConnection,
  space: string,
  caller: Caller,
  { from, after, handled, limit }: DurablePageArgs,
): Promise<DurablePageAnswer> {
  assertBrokerVersion(store.info?.version ?? "", RESET_VERSION);
  const location = copiesLocation(space, caller);
  const read = async (): Promise<PagedCopy[]> => {
    const maxBytes = maxReplyBytes({ store }, PAGE_BYTES);
    const fromSeq = after === undefined ? from : after.seq + 1;
    const request = { filter: location.filter, fromSeq, batch: limit, maxBytes, rawHeaders: true };
    // A lagging replica may still have copies that a narrowed read list has removed, so the list is checked again.
    const [acl, page] = await Promise.all([
      storedAcl(store, space)(caller),
      directPage(store, location.stream, request),
    ]);
    if (after !== undefined) await assertStored(store, location, after);
    return encodeCopies(page.messages, acl, maxBytes);
  };
  const [copies] = await Promise.all([limit > 0 ? read() : [], handled && acknowledge(store, location, from, handled)]);
  return { copies };
}

function encodeCopies(entries: readonly PageEntry[], acl: ReadAcl, maxBytes: number): PagedCopy[] {
  const copies: PagedCopy[] = [];
  const readable = new Set<string>();
  let bytes = 0;
  for (const { seq, timeMs, headerText = "", data } of entries) {
    const [, source, sourceSeq] = SOURCE_HEADERS.exec(headerText) ?? [];
    if (source === undefined || !isUtf8(data)) break;
    if (!readable.has(source) && !acl.covers(parseSubject(source)?.rest ?? "")) break;
    readable.add(source);
    // Escaping JSON text as a string at most doubles its size.
    bytes += 2 * data.length + source.length + COPY_OVERHEAD;
    if (bytes > maxBytes) break;
    copies.push([
      seq,
      timeMs,
      source,
      Number(sourceSeq),
      Buffer.from(data.buffer, data.byteOffset, data.length).toString(),
    ]);
  }
  return copies;
}

async function acknowledge(
  store: NatsConnection,
  location: ConsumerLocation,
  from: number,
  handled: CopyCursor,
): Promise<void> {
  const { stream, durable, filter } = location;
  const [state] = await Promise.all([durableState(store, stream, durable), assertStored(store, location, handled)]);
  if (state === undefined) throw pagingError("this actor has no inbox");
  // Without unacknowledged deliveries, everything delivered is settled.
  const settledSeq = state.unacked > 0 ? state.floorSeq : state.deliveredSeq;
  if (settledSeq >= handled.seq) return;
  const oldest = await leaderNext(store, stream, filter, settledSeq + 1);
  if (oldest !== undefined && oldest.seq < from) throw pagingError("an earlier copy is not acknowledged");
  await apiRequest(store, jsApi.consumerReset(stream, durable), `advance ${durable}`, { seq: handled.seq + 1 });
}

async function assertStored(
  store: NatsConnection,
  { stream, filter }: ConsumerLocation,
  cursor: CopyCursor,
): Promise<void> {
  const entry = await leaderGet(store, stream, cursor.seq);
  if (entry?.subject !== filter || entry.timeMs !== cursor.timeMs) throw pagingError("the cursor's copy is not stored");
}

function pagingError(reason: string): CotalError {
  return notExecuted(ErrorCode.FailedPrecondition, `cannot read copies in pages: ${reason}`, "pull them one at a time");
}

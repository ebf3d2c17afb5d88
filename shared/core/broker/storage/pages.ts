/**
 * Reads pages of a stream with batched direct gets. Results can be stale, so use them for history and listings, never
 * to guard a write.
 *
 * Invariants
 * 1. A page is limited in messages and bytes. A listing is complete only once a page reports `done`.
 * 2. The broker's end-of-batch status is recognised by its lack of provenance headers. An empty body or a status line
 *    is not enough, because a publisher can forge both (`stored-headers.ts`).
 * 3. A message that nats.js cannot decode is fetched with a leader read and does not fail the page.
 */
import type { Msg, MsgHdrs, NatsConnection, Subscription } from "@nats-io/transport-node";
import { jsApi } from "../../contract/broker-subjects.ts";
import { CotalError, ErrorCode, Outcome } from "../../contract/errors.ts";
import { Header } from "../../contract/headers.ts";
import { API_TIMEOUT_MS } from "../api.ts";
import { fromApi, fromNats } from "../errors.ts";
import { subscribeToReplies } from "../connection/inbox.ts";
import { headerTextOf, headersOf } from "../headers.ts";
import { type StoredEntry, leaderNext, leaderRead } from "./leader.ts";
import { parseHeaderText, provenanceOf, splitProvenance, withoutProvenance } from "./stored-headers.ts";

export type PageRequest = {
  /** A subject or pattern of the stream. */
  readonly filter: string;
  /** First sequence to read. Default: 1. Cannot be combined with `startTimeMs`. */
  readonly fromSeq?: number;
  readonly startTimeMs?: number;
  /** Last sequence to read, inclusive. */
  readonly upToSeq?: number;
  /** The most messages to return. It is capped at `MAX_BATCH`. */
  readonly batch: number;
  /** The page ends with the message that exceeds this total size. */
  readonly maxBytes?: number;
  /** Returns `headerText` instead of `headers` where possible, because parsing headers is most of a page's cost. */
  readonly rawHeaders?: boolean;
};

export type PageEntry = StoredEntry & { readonly headerText?: string };

export type Page = {
  readonly messages: readonly PageEntry[];
  /** True if there were no more messages at the time of the read. */
  readonly done: boolean;
  /** The `fromSeq` of the next page. Absent if `done`. */
  readonly nextSeq?: number;
};

const MAX_BATCH = 1000;
const MAX_BYTES = 4 * 1024 * 1024;

/** One page in stream order, by a batched direct get (a replica may answer). */
export function directPage(nc: NatsConnection, stream: string, request: PageRequest): Promise<Page> {
  return directGet(nc, stream, request, Math.max(1, Math.min(request.batch, MAX_BATCH)));
}

/** A batch from a bucket costs the broker about as much as one single read for each so many of the bucket's sequences. */
const SEQUENCES_PER_SINGLE_READ = 20_000;
/** Some buckets have few keys in spite of high sequences, so that a batch is cheap. */
const MAX_SINGLE_READS = 64;

/**
 * A page of a bucket. For each batch, the broker counts all the bucket's matching keys, even if the page is empty. So in a
 * large bucket this begins with single reads, which are enough for a reader that is near the end.
 */
export async function bucketPage(
  nc: NatsConnection,
  stream: string,
  { filter, fromSeq, batch }: { readonly filter: string; readonly fromSeq: number; readonly batch: number },
): Promise<Page> {
  const singleReads = Math.min(Math.floor(fromSeq / SEQUENCES_PER_SINGLE_READ), MAX_SINGLE_READS);
  const messages: PageEntry[] = [];
  let [nextSeq, bytes] = [fromSeq, 0];
  while (messages.length < singleReads) {
    const [entry] = (await directGet(nc, stream, { filter, fromSeq: nextSeq })).messages;
    if (entry === undefined) return { messages, done: true };
    messages.push(entry);
    nextSeq = entry.seq + 1;
    bytes += entry.data.length;
    if (messages.length >= batch || bytes >= MAX_BYTES) return { messages, done: false, nextSeq };
  }
  const rest = await directPage(nc, stream, { filter, fromSeq: nextSeq, batch: batch - messages.length });
  return { ...rest, messages: [...messages, ...rest.messages] };
}

type Read = Omit<PageRequest, "batch">;

/** Without `batch`, it reads one message. The broker then does not say whether more follow. */
async function directGet(nc: NatsConnection, stream: string, request: Read, batch?: number): Promise<Page> {
  const maxBytes = Math.max(1, Math.min(request.maxBytes ?? MAX_BYTES, MAX_BYTES));
  const body = {
    next_by_subj: request.filter,
    ...(batch !== undefined && { batch, max_bytes: maxBytes }),
    ...(request.startTimeMs === undefined
      ? { seq: Math.max(1, request.fromSeq ?? 1) }
      : { start_time: new Date(request.startTimeMs).toISOString() }),
  };
  const action = `read a page of ${stream}`;
  const subscription = subscribeToReplies(nc, (batch ?? 0) + 1);
  try {
    nc.publish(jsApi.directGet(stream), JSON.stringify(body), { reply: subscription.getSubject() });
    const read = await collect(subscription, action, request, batch === undefined);
    return read.unreadable ? await appendUnreadable(nc, stream, request, read.messages) : pageOf(read);
  } catch (thrown) {
    throw fromNats(thrown, action);
  } finally {
    subscription.unsubscribe();
  }
}

/** Counts the matching messages from a sequence on. A replica may answer. */
export async function directCount(nc: NatsConnection, stream: string, filter: string, fromSeq = 1): Promise<number> {
  const action = `count messages in ${stream}`;
  const subscription = subscribeToReplies(nc, 2);
  const deadline = setTimeout(() => subscription.unsubscribe(), API_TIMEOUT_MS);
  const body = { next_by_subj: filter, batch: 1, seq: fromSeq };
  try {
    nc.publish(jsApi.directGet(stream), JSON.stringify(body), { reply: subscription.getSubject() });
    // The broker sends at most one message, then a status with the number of matches that remain.
    let received = 0;
    for await (const message of subscription) {
      const headers = headersOf(message);
      if (headers !== "unreadable" && provenanceOf(headers) === undefined)
        return received + remainingCount(headers, action);
      received = 1;
    }
  } catch (thrown) {
    throw fromNats(thrown, action);
  } finally {
    clearTimeout(deadline);
    subscription.unsubscribe();
  }
  throw timeoutError(action);
}

type Batch = {
  readonly messages: StoredEntry[];
  /** Number of messages remaining after this page. */
  readonly remaining: number;
  /** True if nats.js cannot decode the next message's headers. */
  readonly unreadable: boolean;
};

function pageOf({ messages, remaining }: Batch): Page {
  const last = messages.at(-1);
  if (remaining === 0 || last === undefined) return { messages, done: true };
  return { messages, done: false, nextSeq: last.seq + 1 };
}

async function collect(replies: Subscription, action: string, request: Read, isSingle: boolean): Promise<Batch> {
  const { upToSeq = Infinity, rawHeaders = false } = request;
  const messages: PageEntry[] = [];
  const deadline = setTimeout(() => replies.unsubscribe(), API_TIMEOUT_MS);
  try {
    for await (const message of replies) {
      deadline.refresh();
      const entry = readCommonEntry(message, rawHeaders);
      if (entry !== undefined && entry.seq <= upToSeq) {
        messages.push(entry);
        continue;
      }
      const headers = headersOf(message);
      if (headers === "unreadable") return { messages, remaining: 1, unreadable: true };
      const provenance = provenanceOf(headers);
      if (provenance === undefined || headers === undefined) {
        return { messages, remaining: remainingCount(headers, action), unreadable: false };
      }
      if (provenance.seq > upToSeq) return { messages, remaining: 0, unreadable: false };
      const { subject, seq, timeMs } = provenance;
      messages.push({ subject, seq, timeMs, headers: withoutProvenance(headers), data: message.data });
    }
  } finally {
    clearTimeout(deadline);
  }
  if (isSingle && messages.length === 1) return { messages, remaining: 1, unreadable: false };
  throw timeoutError(action);
}

/** Avoids the slow header parser of nats.js. Returns `undefined` for a status or an unusual header block. */
function readCommonEntry(message: Msg, rawHeaders: boolean): PageEntry | undefined {
  const split = splitProvenance(headerTextOf(message));
  if (split === undefined) return undefined;
  const { subject, seq, timeMs, headerText } = split;
  const { data } = message;
  if (rawHeaders) return { subject, seq, timeMs, headers: undefined, headerText, data };
  return { subject, seq, timeMs, headers: parseHeaderText(headerText), data };
}

function timeoutError(action: string): CotalError {
  return new CotalError(ErrorCode.DeadlineExceeded, `${action}: timed out before the broker finished responding`, {
    outcome: Outcome.NotExecuted,
    next: "try again",
  });
}

/** Returns the remaining count from an end-of-batch (204) or no-messages (404) status. Throws for any other. */
function remainingCount(status: MsgHdrs | undefined, action: string): number {
  const code = status?.code ?? 0;
  if (code === 204) return Number(status?.get(Header.NumPending) ?? 0);
  if (code === 404) return 0;
  if (code === 503) {
    throw new CotalError(ErrorCode.Unavailable, `${action}: no server responds to direct gets for this stream`, {
      outcome: Outcome.NotExecuted,
      next: "run cotal doctor to check that the stream exists and allows direct gets",
    });
  }
  throw fromApi({ code: code === 408 ? 400 : code, description: status?.description ?? "no status" }, action);
}

/** Ends the page with the undecodable message. A leader read returns its headers as bytes, which we parse leniently. */
async function appendUnreadable(
  nc: NatsConnection,
  stream: string,
  request: Read,
  messages: readonly StoredEntry[],
): Promise<Page> {
  const last = messages.at(-1)?.seq;
  const next =
    last === undefined && request.startTimeMs !== undefined
      ? await leaderRead(nc, stream, {
          next_by_subj: request.filter,
          start_time: new Date(request.startTimeMs).toISOString(),
        })
      : await leaderNext(nc, stream, request.filter, last === undefined ? (request.fromSeq ?? 1) : last + 1);
  if (next === undefined || next.seq > (request.upToSeq ?? Infinity)) return { messages, done: true };
  return { messages: [...messages, next], done: false, nextSeq: next.seq + 1 };
}

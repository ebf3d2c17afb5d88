/**
 * Searches the caller's sent messages by id, newest first.
 *
 * Invariants
 * 1. Only the caller's own subjects are searched. The broker enforces the sender in the subject (§3).
 * 2. A search is limited and reports how far it got, so an unsearched message is never reported as absent.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { type StoredEntry, directPage, leaderGet, leaderNext } from "../../../shared/core/broker/storage/reads.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { parseSubject, spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import type { SentKind } from "../../../shared/messaging/contract/delivery-status-shapes.ts";

export type SentSource = {
  readonly stream: string;
  /** Matches the subjects that the caller publishes on. */
  readonly filter: string;
  /** Maximum messages read in one search. */
  readonly maxMessages: number;
  /** Yields matching messages in the window, oldest first. */
  readonly read: (window: Window) => AsyncIterable<StoredEntry>;
};

type Window = { readonly start: number; readonly end: number };

/**
 * Posts are read in pages, with JetStream direct gets. Direct messages and role requests cannot be, and cost one
 * request each (`single`), so their limit is lower.
 */
const MAX_MESSAGES = { paged: 4000, single: 1000 } as const;
const MAX_BYTES = 32 * 1024 * 1024;
/** Sequences in the first window, few enough to fit the limits. Windows grow while few messages are the caller's. */
const FIRST_SPAN = 64;
const GROWTH = 4;
const SPARSE = { messages: 250, bytes: 512 * 1024 } as const;
const PAGE = 256;
const PAGE_BYTES = 2 * 1024 * 1024;
/** Maximum matches returned. Several messages can share an id. */
const MAX_MATCHES = 8;

export function sentSources(
  nc: NatsConnection,
  space: string,
  sender: Principal,
): Readonly<Record<SentKind, SentSource>> {
  const names = spaceNames(space);
  const subjects = spaceSubjects(space);
  const paged = (stream: string, filter: string): SentSource => ({
    stream,
    filter,
    maxMessages: MAX_MESSAGES.paged,
    read: (window) => readPages(nc, stream, filter, window),
  });
  const single = (stream: string, filter: string): SentSource => ({
    stream,
    filter,
    maxMessages: MAX_MESSAGES.single,
    read: (window) => readEach(nc, stream, filter, window),
  });
  return {
    chat: paged(names.chat, subjects.chatGrant(sender, ">")),
    dm: single(names.dm, subjects.instGrant(sender)),
    ask: single(names.task, subjects.svcGrant(sender)),
  };
}

export type SentSearchResult = {
  readonly entries: readonly StoredEntry[];
  /** How many messages were read, how far back, and whether that reached the start of the stream. */
  readonly looked: { readonly messages: number; readonly fromSeq: number; readonly whole: boolean };
};

/** Searches backwards one window at a time, until a limit is reached or `signal` aborts. */
export async function searchId(
  nc: NatsConnection,
  source: SentSource,
  id: string,
  signal: AbortSignal,
): Promise<SentSearchResult> {
  const { firstSeq, lastSeq } = await streamState(nc, source.stream);
  // `firstSeq` is 0 if the stream has never had a message.
  const first = Math.max(firstSeq, 1);
  let found: StoredEntry[] = [];
  let [messages, bytes, end, span] = [0, 0, lastSeq, FIRST_SPAN];
  const isExhausted = (): boolean => messages >= source.maxMessages || bytes >= MAX_BYTES || signal.aborted;
  while (end >= first && found.length < MAX_MATCHES && !isExhausted()) {
    const start = Math.max(first, end - span + 1);
    const before = { messages, bytes };
    const matches: StoredEntry[] = [];
    for await (const entry of source.read({ start, end })) {
      messages += 1;
      bytes += entry.data.length;
      if (hasId(entry, id)) matches.push(entry);
      if (isExhausted()) break;
    }
    found = [...found, ...matches.toReversed()];
    // A partly read window does not count as searched.
    if (isExhausted()) break;
    end = start - 1;
    const isSparse = messages - before.messages <= SPARSE.messages && bytes - before.bytes <= SPARSE.bytes;
    if (isSparse) span *= GROWTH;
  }
  return { entries: found.slice(0, MAX_MATCHES), looked: { messages, fromSeq: end + 1, whole: end < first } };
}

/** Returns the message at `seq` if the caller sent it and its id matches. */
export async function readOwnMessage(
  nc: NatsConnection,
  { stream }: SentSource,
  sender: Principal,
  { id, seq }: { readonly id: string; readonly seq: number },
): Promise<StoredEntry | undefined> {
  const entry = await leaderGet(nc, stream, seq);
  const isOwn = entry !== undefined && parseSubject(entry.subject)?.sender === dotForm(sender);
  return isOwn && hasId(entry, id) ? entry : undefined;
}

/** Compares the `Nats-Msg-Id` header or, if there is none, the id in the body. */
function hasId({ subject, headers, data }: StoredEntry, id: string): boolean {
  const headerId = headers?.get(Header.MsgId) ?? "";
  if (headerId === id) return true;
  const read = headerId === "" ? readDelivery(subject, data) : undefined;
  return read?.ok === true && read.delivery.message.id === id;
}

async function* readPages(
  nc: NatsConnection,
  stream: string,
  filter: string,
  { start, end }: Window,
): AsyncGenerator<StoredEntry> {
  for (let from: number | undefined = start; from !== undefined && from <= end;) {
    const range = { filter, fromSeq: from, upToSeq: end, batch: PAGE, maxBytes: PAGE_BYTES };
    const { messages, nextSeq } = await directPage(nc, stream, range);
    yield* messages;
    from = nextSeq;
  }
}

async function* readEach(
  nc: NatsConnection,
  stream: string,
  filter: string,
  { start, end }: Window,
): AsyncGenerator<StoredEntry> {
  for (let from = start; from <= end;) {
    const entry = await leaderNext(nc, stream, filter, from);
    if (entry === undefined || entry.seq > end) return;
    yield entry;
    from = entry.seq + 1;
  }
}

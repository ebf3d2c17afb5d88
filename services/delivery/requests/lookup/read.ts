/** Reads a stream in batches. A replica that lags can serve a batch, so the stream's leader confirms the end. */
import type { NatsConnection } from "@nats-io/transport-node";
import { addTemporaryConsumer } from "../../../../shared/core/broker/consumers/count.ts";
import { readOnce } from "../../../../shared/core/broker/consumers/read-once.ts";
import { BrokerStatus } from "../../../../shared/core/broker/headers.ts";
import {
  type StoredEntry,
  type StreamPosition,
  entriesAfter,
  leaderNext,
} from "../../../../shared/core/broker/storage/leader.ts";
import { bucketPage } from "../../../../shared/core/broker/storage/pages.ts";
import { jsApi } from "../../../../shared/core/contract/broker-subjects.ts";

export type Entry = Pick<StoredEntry, "subject" | "seq" | "data">;

export type Reading = StreamPosition & {
  /** Everything up to this sequence is read. Later entries can be passed on too. */
  readonly lastSeq: number;
  /** Gets the entries in order, and returns false to stop the reading. */
  readonly onEntry: (entry: Entry) => boolean;
};

const PAGE_ROWS = 1000;
/** The broker ends a pull with a status when it reaches `max_bytes`, which is always before it reaches `batch`. */
const PULL = JSON.stringify({ batch: 1_000_000, max_bytes: 2 * 2 ** 20, no_wait: true });
/** Fewer messages than this are not worth a consumer. */
const MIN_PULLED = 16;
const CONSUMER_IDLE_MS = 5000;

/** A row that is rewritten meanwhile moves to the end, so this reads on to the end of a replica that has `lastSeq`. */
export async function readRows(nc: NatsConnection, reading: Reading, pageRows = PAGE_ROWS): Promise<void> {
  const { stream, filter, lastSeq, onEntry } = reading;
  let { after } = reading;
  const passOn = (entry: Entry): boolean => {
    after = entry.seq;
    return onEntry(entry);
  };
  for (;;) {
    const { messages, done } = await bucketPage(nc, stream, { filter, fromSeq: after + 1, batch: pageRows });
    if (!messages.every(passOn)) return;
    if (!done) continue;
    if (messages.length > 0 && after >= lastSeq) return;
    const next = await leaderNext(nc, stream, filter, after + 1);
    if (next === undefined || !passOn(next)) return;
  }
}

/** For a stream without direct gets. If its consumer fails, `onError` gets the error, and the rest is read one by one. */
export async function readMessages(
  nc: NatsConnection,
  reading: Reading,
  onError: (error: unknown) => void,
): Promise<void> {
  const { stream, filter, lastSeq } = reading;
  let { after } = reading;
  let wantsMore = true;
  const onEntry = (entry: Entry): boolean => {
    after = entry.seq;
    wantsMore = reading.onEntry(entry) && after < lastSeq;
    return wantsMore;
  };
  if (lastSeq - after >= MIN_PULLED) await pull(nc, { ...reading, onEntry }).catch(onError);
  if (!wantsMore) return;
  for await (const entry of entriesAfter(nc, { stream, filter, after })) if (!onEntry(entry)) return;
}

async function pull(nc: NatsConnection, { stream, filter, after, onEntry }: Reading): Promise<void> {
  const { name } = await addTemporaryConsumer(nc, stream, filter, { fromSeq: after + 1 }, CONSUMER_IDLE_MS);
  const { NoMessages, PullExpired, PullConflict } = BrokerStatus;
  await readOnce(nc, {
    operation: `read ${stream}`,
    subject: jsApi.next(stream, name),
    request: PULL,
    onMessage: ({ subject, data }, { streamSequence: seq, pending }) =>
      onEntry({ subject, seq, data }) && pending > 0 ? "wait" : "done",
    statuses: { [NoMessages]: "done", [PullExpired]: "done", [PullConflict]: "pull" },
  });
}

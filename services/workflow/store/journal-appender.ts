/**
 * Stores the records of all runs on one connection. One broker syncs each write separately, but an atomic batch only as a
 * whole. So the records that arrive while others are being stored go into one batch (group commit).
 *
 * Invariants
 * 1. A run's first record in a batch expects the journal's last sequence. Its further records are stored only together with that one.
 * 2. A rejected batch has stored nothing. Each run's first record is then written alone, so one run's conflict fails no other.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { MAX_BATCH_MESSAGES, publishBatch } from "../../../shared/core/broker/storage/batch.ts";
import { createWriter, putMessage } from "../../../shared/core/broker/storage/write.ts";
import { Outcome, toCotalError } from "../../../shared/core/contract/errors.ts";

/** One broker stages a batch in files of its own, which takes about six syncs, and the processor time of a dozen single writes. */
const MIN_BATCH_RECORDS = 12;
const MAX_BATCH_BYTES = 4 * 1024 * 1024;
const BATCH_TIMEOUT_MS = 5000;

export type Append = {
  readonly subject: string;
  readonly records: readonly [Uint8Array, ...Uint8Array[]];
  /** The subject's last sequence, or 0 if it is empty. */
  readonly after: number;
};
export type Appended = { readonly count: number; readonly lastSeq: number };

/** Stores the first record, and perhaps some that follow it. Throws `conflict` if the subject does not end at `after`. */
export type JournalAppender = (append: Append) => Promise<Appended>;

type Queued = Append & PromiseWithResolvers<Appended>;
/** The records of `append` that are in a batch. */
type Share = { readonly append: Queued; readonly records: readonly Uint8Array[] };

export function createJournalAppender(nc: NatsConnection, stream: string): JournalAppender {
  const writer = createWriter({ nc });
  const queue: Queued[] = [];
  let isStoring = false;

  const storeSingly = async (shares: readonly Share[]): Promise<void> => {
    const store = ({ append: { subject, records, after, resolve, reject } }: Share): Promise<void> =>
      putMessage(writer, stream, subject, records[0], after).then((lastSeq) => resolve({ count: 1, lastSeq }), reject);
    await Promise.all(shares.map(store));
  };
  const storeTogether = async (shares: readonly Share[]): Promise<void> => {
    const messages = shares.flatMap(({ append: { subject, after }, records }) =>
      records.map((data, index) => (index === 0 ? { subject, data, expectedSeq: after } : { subject, data })),
    );
    if (messages.length < MIN_BATCH_RECORDS) return storeSingly(shares);
    try {
      // The messages of a batch have consecutive sequences.
      let lastSeq = (await publishBatch(nc, stream, messages, BATCH_TIMEOUT_MS)).lastSeq - messages.length;
      for (const { append, records } of shares) {
        lastSeq += records.length;
        append.resolve({ count: records.length, lastSeq });
      }
    } catch (error) {
      if (toCotalError(error).outcome === Outcome.NotExecuted) return storeSingly(shares);
      for (const { append } of shares) append.reject(error);
    }
  };
  const storeNext = async (): Promise<void> => {
    await storeTogether(takeBatch(queue));
    isStoring = false;
    schedule();
  };
  const schedule = (): void => {
    if (isStoring || queue.length === 0) return;
    isStoring = true;
    setImmediate(() => void storeNext());
  };

  return (append) => {
    const queued = { ...append, ...Promise.withResolvers<Appended>() };
    queue.push(queued);
    schedule();
    return queued.promise;
  };
}

/** Removes from the queue the appends that fit in one batch. Of the last one, only some records may fit. */
function takeBatch(queue: Queued[]): Share[] {
  const shares: Share[] = [];
  let [count, bytes] = [0, 0];
  const hasRoom = (): boolean => count < MAX_BATCH_MESSAGES && bytes < MAX_BATCH_BYTES;
  for (const append of queue) {
    if (!hasRoom()) break;
    const records: Uint8Array[] = [];
    for (const record of append.records) {
      if (!hasRoom()) break;
      records.push(record);
      count += 1;
      bytes += record.length;
    }
    shares.push({ append, records });
  }
  queue.splice(0, shares.length);
  return shares;
}

/**
 * Takes over a run's journal and appends to it (§14). The journal is one subject in the `wfj` stream.
 *
 * Invariants
 * 1. Every append expects the previous one's sequence, so the first append after another host's takeover fails.
 * 2. Records are stored in order. After one fails, all later ones fail.
 * 3. An append that `needsMark` ends only once the run's status counts its record.
 */
import { setImmediate } from "node:timers/promises";
import { isConflict, retryOnConflict } from "../../../shared/core/broker/errors.ts";
import type { JournalEntry } from "../../../shared/workflows/language/types.ts";
import { ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Driver, FIRST_CLAIM, journalSubject, mayActivate } from "../../../shared/workflows/rows/records.ts";
import type { Append, Appended, JournalAppender } from "./journal-appender.ts";
import { type Journal, emptyJournal, writeChunkIfDue } from "./journal-chunks.ts";
import { damagedJournal, readJournal } from "./journal-reader.ts";
import type { Store } from "./store.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";

const ACTIVATION_ATTEMPTS = 8;
/** Leaves room in a batch for the records of other runs. */
const MAX_RECORDS_AT_ONCE = 100;
/** Outlasts the election of a stream's leader, or a move to another broker. */
const APPEND_RETRY = { delay: 500, timeoutMs: 30_000 };

export type JournalWriter = {
  /** Everything stored so far, including this writer's appends. */
  readonly stored: Readonly<Journal>;
  /** Whether every append so far has ended. */
  readonly isIdle: () => boolean;
  /** Resolves once every append so far has ended. */
  readonly flush: () => Promise<void>;
  readonly append: (entry: JournalEntry) => Promise<void>;
};

export type Takeover = {
  readonly runId: string;
  readonly driver: Driver;
  /** The ordinal of the last record, according to the run's status. A shorter journal has lost records. */
  readonly journalHigh: number;
  /** Whether the run may continue only after `journalHigh` has been raised to this entry's record. */
  readonly needsMark: (entry: JournalEntry) => boolean;
  /** Stores the ordinal of the last record as `journalHigh`. It must be safe to repeat. */
  readonly storeMark: () => Promise<void>;
  /** Returns the appender, if the run may still act. It is called once, while the journal is being read. */
  readonly connect: () => Promise<JournalAppender>;
  readonly now: () => number;
};

/** Reads the journal and appends an activation. Throws `expired` if a newer driver has taken over. */
export function takeOverJournal(store: Store, takeover: Takeover): Promise<JournalWriter> {
  const { runId: run, driver, journalHigh, now } = takeover;
  const subject = journalSubject(store.space, run);
  const connecting = takeover.connect();
  // The first driver need not read the journal: if it has records after all, the activation is a conflict.
  let expectsEmpty = driver.fencingToken === FIRST_CLAIM && journalHigh < 0;
  // A conflict means that the previous driver appended during the read.
  return retryOnConflict(ACTIVATION_ATTEMPTS, async () => {
    const [stored, appender] = await Promise.all([expectsEmpty ? emptyJournal() : readJournal(store, run), connecting]);
    expectsEmpty = false;
    if (stored.high < journalHigh) throw damagedJournal(`it ends at record ${stored.high} instead of ${journalHigh}`);
    if (!mayActivate(driver, stored.activation)) throw notExecuted(ErrorCode.Expired, "another host drives this run");
    const write = async (records: Append["records"]): Promise<number> => {
      const { count, lastSeq } = await appendRecords(store, appender, { subject, records, after: stored.lastSeq });
      stored.lastSeq = lastSeq;
      stored.high += count;
      for (const record of records.slice(0, count)) stored.bytes += record.length;
      return count;
    };
    const replayedTo = stored.lastSeq;
    stored.activation = { v: 1, kind: "activation", run, n: stored.high + 1, ...driver, replayedTo, at: now() };
    await write([Buffer.from(JSON.stringify(stored.activation))]);
    return queueSteps(store, takeover, stored, write);
  });
}

type QueuedStep = PromiseWithResolvers<void> & { readonly entry: JournalEntry; readonly record: Uint8Array };

/** `write` returns how many of the records it has stored. */
function queueSteps(
  store: Store,
  { runId: run, needsMark, storeMark, now }: Takeover,
  stored: Journal,
  write: (records: Append["records"]) => Promise<number>,
): JournalWriter {
  /** The steps whose append has not ended. After a failure they stay, so the writer is never idle again. */
  const queue: QueuedStep[] = [];
  let n = stored.high;
  let failure: Promise<void> | undefined;
  const storeQueued = async (): Promise<void> => {
    // A step's result is usually followed by the next step's pending entry, which can then share its write.
    await setImmediate();
    for (let first = queue[0]; first !== undefined; first = queue[0]) {
      const count = await write([first.record, ...queue.slice(1, MAX_RECORDS_AT_ONCE).map(({ record }) => record)]);
      const entries = queue.slice(0, count).map(({ entry }) => entry);
      stored.entries.push(...entries);
      writeChunkIfDue(store, run, stored);
      if (entries.some(needsMark)) await retry(whileUnreachable(store), storeMark);
      for (const { resolve } of queue.splice(0, count)) resolve();
    }
  };
  const fail = (error: unknown): void => {
    failure = queue[0]?.promise;
    for (const { reject } of queue) reject(error);
  };
  return {
    stored,
    isIdle: () => queue.length === 0,
    flush: async () => queue.at(-1)?.promise,
    append: (entry) => {
      if (failure !== undefined) return failure;
      n += 1;
      const record = Buffer.from(JSON.stringify({ v: 1, kind: "step", run, n, at: now(), entry }));
      const step = { entry, record, ...Promise.withResolvers<void>() };
      if (queue.push(step) === 1) storeQueued().catch(fail);
      return step.promise;
    },
  };
}

const whileUnreachable = ({ nc }: Store) => ({
  ...APPEND_RETRY,
  retryIf: (error: unknown) => isUnreachable(error) && !nc.isClosed(),
});

/**
 * Retries while the broker is unreachable, because giving up would unload the run, and lose the results of the writes
 * that it has called.
 */
function appendRecords(store: Store, appender: JournalAppender, append: Append): Promise<Appended> {
  return retry(whileUnreachable(store), async (retries) => {
    try {
      return await appender(append);
    } catch (error) {
      if (retries === 0 || !isConflict(error)) throw error;
      // An earlier attempt may have stored some of the records. If another host has appended since, this host must stop.
      const last = await leaderLast(store.nc, spaceNames(store.space).wfj, append.subject);
      const count =
        last === undefined ? 0 : 1 + append.records.findIndex((own) => Buffer.compare(own, last.data) === 0);
      if (last === undefined || count === 0) throw error;
      return { count, lastSeq: last.seq };
    }
  });
}

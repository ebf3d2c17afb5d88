/**
 * Takes over a run's journal and appends to it (§14). The journal is one subject in the `wfj` stream.
 *
 * Invariants
 * 1. Every append expects the previous one's sequence, so the first append after another host's takeover fails.
 * 2. Appends are stored one at a time, in order. After one fails, all later ones fail.
 * 3. An append that `needsMark` ends only once the run's status counts its record.
 */
import { isConflict, retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { type Writer, putMessage } from "../../../shared/core/broker/storage/write.ts";
import type { JournalEntry } from "../../../shared/workflows/language/types.ts";
import { ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Driver, journalSubject, mayActivate } from "../../../shared/workflows/rows/records.ts";
import { type Journal, emptyJournal, writeChunkIfDue } from "./journal-chunks.ts";
import { damagedJournal, readJournal } from "./journal-reader.ts";
import type { Store } from "./store.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";

const ACTIVATION_ATTEMPTS = 8;
/** Outlasts the election of a stream's leader, or a move to another broker. */
const APPEND_RETRY = { delay: 500, timeoutMs: 30_000 };

export type JournalWriter = {
  /** Everything stored so far, including this writer's appends. */
  readonly stored: Readonly<Journal>;
  /** Whether every append so far has ended. */
  readonly isIdle: () => boolean;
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
  /** Returns the writer, if the run may still act. It is called once, while the journal is being read. */
  readonly connect: () => Promise<Writer>;
  readonly now: () => number;
};

/** Reads the journal and appends an activation. Throws `expired` if a newer driver has taken over. */
export function takeOverJournal(store: Store, takeover: Takeover): Promise<JournalWriter> {
  const { runId: run, driver, journalHigh, needsMark, storeMark, now } = takeover;
  const [stream, subject] = [spaceNames(store.space).wfj, journalSubject(store.space, run)];
  const connecting = takeover.connect();
  // The first driver need not read the journal: if it has records after all, the activation is a conflict.
  let expectsEmpty = driver.fencingToken === 1 && journalHigh < 0;
  // A conflict means that the previous driver appended during the read.
  return retryOnConflict(ACTIVATION_ATTEMPTS, async () => {
    const [stored, writer] = await Promise.all([expectsEmpty ? emptyJournal() : readJournal(store, run), connecting]);
    expectsEmpty = false;
    if (stored.high < journalHigh) throw damagedJournal(`it ends at record ${stored.high} instead of ${journalHigh}`);
    if (!mayActivate(driver, stored.activation)) throw notExecuted(ErrorCode.Expired, "another host drives this run");
    const write = async (record: object): Promise<void> => {
      const data = Buffer.from(JSON.stringify(record));
      stored.lastSeq = await appendRecord(store, writer, { stream, subject, data, after: stored.lastSeq });
      stored.high += 1;
      stored.bytes += data.length;
    };
    const replayedTo = stored.lastSeq;
    stored.activation = { v: 1, kind: "activation", run, n: stored.high + 1, ...driver, replayedTo, at: now() };
    await write(stored.activation);
    let tail = Promise.resolve();
    // The ordinals of the last queued record, and of the last one whose append has ended.
    let expected = stored.high;
    let finished = stored.high;
    return {
      stored,
      flush: () => tail,
      isIdle: () => finished === expected,
      append: (entry) => {
        const n = (expected += 1);
        tail = tail.then(async () => {
          await write({ v: 1, kind: "step", run, n, at: now(), entry });
          stored.entries.push(entry);
          writeChunkIfDue(store, run, stored);
          if (needsMark(entry)) await retry(whileUnreachable(store), storeMark);
          finished = n;
        });
        return tail;
      },
    };
  });
}

const whileUnreachable = ({ nc }: Store) => ({
  ...APPEND_RETRY,
  retryIf: (error: unknown) => isUnreachable(error) && !nc.isClosed(),
});

type Append = { readonly stream: string; readonly subject: string; readonly data: Buffer; readonly after: number };

/**
 * Returns the record's sequence. It retries while the broker is unreachable, because giving up would unload the run,
 * and lose the results of the writes that it has called.
 */
function appendRecord(store: Store, writer: Writer, { stream, subject, data, after }: Append): Promise<number> {
  return retry(whileUnreachable(store), async (retries) => {
    try {
      return await putMessage(writer, stream, subject, data, after);
    } catch (error) {
      if (retries === 0 || !isConflict(error)) throw error;
      // An earlier attempt may have been stored. If another host has appended since, this host must stop.
      const last = await leaderLast(store.nc, stream, subject);
      if (last === undefined || !data.equals(last.data)) throw error;
      return last.seq;
    }
  });
}

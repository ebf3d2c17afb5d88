/**
 * Orders the writes that the provisioner makes for an instance or a worker against that process's replacement (§13.1).
 *
 * Checking an epoch or a lease and then writing is not enough, because the provisioner can stall in between. So it opens
 * a row of its own, checks, adds the write to that row by compare-and-set, and only then makes it. Whoever replaces the
 * process first changes what is checked, then closes every row and makes the writes that it lists.
 *
 * Invariants
 * 1. A write is added only to a row that existed before its check. A replacement after the check therefore finds that
 *    row. Either the write is in it, or adding the write fails and the check is repeated.
 * 2. A row lists a write until that has been made or has conflicted. Each is a create or a compare-and-set, so making it
 *    again changes nothing.
 * 3. Closing a row is always safe. Its age only decides when a sweep does so.
 * 4. An idle row still has the values of its last writes. Whoever deletes a recent value closes the rows first, because
 *    they would keep a copy, and closing them later would write the value again.
 */
import { setImmediate } from "node:timers/promises";
import { type NatsConnection, nuid } from "@nats-io/transport-node";
import { z } from "zod";
import { type Bucket, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { leaderEntries } from "../../../shared/core/broker/storage/leader.ts";
import { removeEntry } from "../../../shared/core/broker/storage/remove.ts";
import { type Writer, createWriter, putMessage, unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";
import { kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import {
  CotalError,
  ErrorCode,
  Outcome,
  notExecuted,
  toCotalError,
  withOutcome,
} from "../../../shared/core/contract/errors.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { recordFilter, recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";

/** `after` is the sequence that the subject must still have, or 0 for a create. A delete has no `value`. */
const LoggedWrite = z.object({
  stream: z.string(),
  subject: z.string(),
  after: z.number(),
  headers: z.record(z.string(), z.string()).optional(),
  value: z.unknown().optional(),
});
const CommitRow = z.object({ v: z.literal(1), writes: z.array(LoggedWrite), closed: z.literal(true).optional() });

/** The commits that one replacement concerns. `token` is an instance id, or one of `GOALS` and `POOLS`. */
export type CommitScope = { readonly endpoint: string; readonly token: string };
export const GOALS = "goals";
export const POOLS = "pools";

export type CommitLogOptions = {
  readonly space: string;
  readonly store: NatsConnection;
  readonly writer: Writer;
  /** Each credential has its own kind of row, so that neither can make the other write. */
  readonly kind: "resultlog" | "statelog";
};

type Queued = {
  /** A `LoggedWrite` as JSON. */
  readonly entry: Buffer;
  readonly make: () => Promise<number>;
  readonly resolve: (seq: number) => void;
  readonly reject: (error: unknown) => void;
};

type OpenRow = {
  readonly scope: string;
  readonly key: string;
  readonly queue: Queued[];
  readonly idle: NodeJS.Timeout;
  revision: number;
  isFlushing: boolean;
};

/** The write was not added, and so was not made. */
class NoOpenRow extends Error {}

const MAX_ATTEMPTS = 8;
/** A row lists this much, or one larger write. */
const BATCH_BYTES = 128 * 1024;
const IDLE_MS = 5000;
const ABANDONED_MS = 3 * IDLE_MS;
/** A busy row changes about as often as it can be read and rewritten, so attempts to close it are spread at random. */
const CLOSE_RETRY = { retryIf: isConflict, delay: { baseMs: 1, capMs: 8, jitter: 1 }, timeoutMs: 10_000 };

const nameOf = ({ endpoint, token }: CommitScope): string => `${endpoint} ${token}`;

export class CommitLog {
  readonly #options: CommitLogOptions;
  readonly #records: Bucket;
  readonly #rowWriter: Writer;
  readonly #rows = new Map<string, OpenRow>();
  readonly #opening = new Map<string, Promise<void>>();
  readonly #nextClose = new Map<string, Promise<void>>();
  #lastClose: Promise<unknown> = Promise.resolve();

  constructor(options: CommitLogOptions) {
    this.#options = options;
    this.#rowWriter = createWriter({ nc: options.store });
    this.#records = bucketOf({ ...options, writer: this.#rowWriter }, "records");
  }

  /**
   * Runs `request`, which checks its caller and then commits with one create or compare-and-set on `writer`. If that
   * cannot be added to a row, `request` is run again from the start. A request that only reads opens no row.
   */
  async run<T>(scope: CommitScope, request: (writer: Writer) => Promise<T>): Promise<T> {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      try {
        return await request(this.#writerOn(this.#rows.get(nameOf(scope))));
      } catch (thrown) {
        if (!(thrown instanceof NoOpenRow)) throw thrown;
      }
      await this.#open(scope);
    }
    throw notExecuted(ErrorCode.Unavailable, `takeovers at ${scope.endpoint} kept interrupting the write`, "try again");
  }

  /** Afterwards, each request that had passed its check has been committed, or will be checked again. */
  close(scope: CommitScope): Promise<void> {
    const name = nameOf(scope);
    const closeRows = async (): Promise<void> => {
      this.#nextClose.delete(name);
      const anyId = recordKey(this.#options.kind, { ...scope, id: "id" }).replace(/id$/, "*");
      await this.#closeMatching(anyId);
    };
    // A successor reclaims many goals at once. Calls share the next pass, which starts after all of them.
    const closing = this.#nextClose.get(name) ?? this.#lastClose.then(closeRows);
    this.#nextClose.set(name, closing);
    this.#lastClose = Promise.allSettled([this.#lastClose, closing]).then(() => undefined);
    return closing;
  }

  /** Closes the rows of every scope. */
  closeAll(): Promise<void> {
    return this.#closeMatching(recordFilter(this.#options.kind));
  }

  /** Completes the commits of a provisioner that crashed, or that lost the broker while it made them. */
  async sweep(before = Date.now() - ABANDONED_MS): Promise<void> {
    const { store, kind } = this.#options;
    for await (const row of leaderEntries(store, this.#records.stream, this.#records.subject(recordFilter(kind)))) {
      if (row.timeMs >= before) return;
      await this.#closeRow(row.subject);
    }
  }

  /** Removes this process's idle rows. */
  async stop(): Promise<void> {
    await Promise.all([...this.#rows.values()].map((row) => this.#removeIfIdle(row)));
  }

  #open(scope: CommitScope): Promise<void> {
    const name = nameOf(scope);
    if (this.#rows.has(name)) return Promise.resolve();
    const create = async (): Promise<void> => {
      const key = recordKey(this.#options.kind, { ...scope, id: nuid.next() });
      const revision = await this.#records.put(key, { v: 1, writes: [] }, { ifRevision: 0 });
      const idle = setTimeout(() => void this.#removeIfIdle(row), IDLE_MS).unref();
      const row: OpenRow = { scope: name, key, queue: [], idle, revision, isFlushing: false };
      this.#rows.set(name, row);
    };
    const opening = this.#opening.get(name) ?? create().finally(() => this.#opening.delete(name));
    this.#opening.set(name, opening);
    return opening;
  }

  #isOpen(row: OpenRow | undefined): row is OpenRow {
    return row !== undefined && this.#rows.get(row.scope) === row;
  }

  #forget(row: OpenRow): void {
    clearTimeout(row.idle);
    if (this.#isOpen(row)) this.#rows.delete(row.scope);
    for (const { reject } of row.queue.splice(0)) reject(new NoOpenRow());
  }

  async #removeIfIdle(row: OpenRow): Promise<void> {
    if (row.isFlushing) return;
    this.#forget(row);
    // After a failure, a sweep removes it.
    await this.#remove(row.key, row.revision).catch(() => undefined);
  }

  #remove(key: string, seq: number): Promise<void> {
    return removeEntry(this.#options.store, this.#records.stream, { subject: this.#records.subject(key), seq });
  }

  #writerOn(row: OpenRow | undefined): Writer {
    const { writer } = this.#options;
    const cas: Writer["cas"] = (stream, subject, bytes, after, options) =>
      new Promise((resolve, reject) => {
        if (!this.#isOpen(row)) return reject(new NoOpenRow());
        const fields = JSON.stringify({ stream, subject, after, headers: options?.headers });
        const entry = bytes.length === 0 ? Buffer.from(fields) : join([`${fields.slice(0, -1)},"value":`, bytes, "}"]);
        const make = (): Promise<number> => putMessage(writer, stream, subject, bytes, after, options);
        row.queue.push({ entry, make, resolve, reject });
        if (!row.isFlushing) void this.#flush(row);
      });
    return { ...writer, cas, create: (stream, subject, bytes, options) => cas(stream, subject, bytes, 0, options) };
  }

  /** Concurrent requests share one compare-and-set. */
  async #flush(row: OpenRow): Promise<void> {
    const { stream } = this.#records;
    row.isFlushing = true;
    await setImmediate();
    while (row.queue.length > 0) {
      const batch = takeBatch(row.queue);
      try {
        const bytes = join(['{"v":1,"writes":[', ...batch.flatMap(({ entry }) => [",", entry]).slice(1), "]}"]);
        row.revision = await this.#rowWriter.cas(stream, this.#records.subject(row.key), bytes, row.revision);
      } catch (thrown) {
        this.#forget(row);
        for (const { reject } of batch) reject(isConflict(thrown) ? new NoOpenRow() : thrown);
        break;
      }
      await Promise.all(batch.map((queued) => this.#make(row, queued).then(queued.resolve, queued.reject)));
    }
    row.isFlushing = false;
    if (this.#isOpen(row)) row.idle.refresh();
  }

  async #make(row: OpenRow, { make }: Queued): Promise<number> {
    try {
      return await make();
    } catch (thrown) {
      // A result that conflicts is read back, so there it does not matter who made the write.
      if (isConflict(thrown) && (this.#options.kind === "resultlog" || (await this.#isUntouched(row)))) throw thrown;
      // The row stays as it is, and whoever closes it makes the write.
      this.#forget(row);
      if (!isConflict(thrown)) throw withOutcome(toCotalError(thrown), Outcome.Unknown);
      throw new CotalError(ErrorCode.Unavailable, "the write overlapped a takeover of the instance", {
        outcome: Outcome.Unknown,
        next: "check whether it took effect before trying again",
      });
    }
  }

  async #isUntouched({ key, revision }: OpenRow): Promise<boolean> {
    return (await this.#records.get(key).catch(() => undefined))?.revision === revision;
  }

  /** One request lists the rows. A scan could chase busy rows for ever, because each write moves a row to the end. */
  async #closeMatching(keys: string): Promise<void> {
    const { bySubject } = await subjectCounts(this.#options.store, this.#records.stream, this.#records.subject(keys));
    await Promise.all(bySubject.map(([subject]) => this.#closeRow(subject)));
  }

  async #closeRow(subject: string): Promise<void> {
    const key = kvKeyOf(this.#records.name, subject) ?? "";
    const closed = await retry(CLOSE_RETRY, async () => {
      const found = await this.#records.read(key, CommitRow);
      if (found === undefined || found.value.closed) return found;
      const revision = await this.#records.put(key, { ...found.value, closed: true }, { ifRevision: found.revision });
      return { ...found, revision };
    });
    if (closed === undefined) return;
    await Promise.all(closed.value.writes.map((write) => unlessConflict(makeAgain(this.#rowWriter, write))));
    await this.#remove(key, closed.revision);
  }
}

function makeAgain(writer: Writer, { stream, subject, after, headers, value }: z.infer<typeof LoggedWrite>) {
  const bytes = value === undefined ? new Uint8Array() : encodeJson(value);
  return putMessage(writer, stream, subject, bytes, after, headers && { headers });
}

/** The values are JSON already, so they are not parsed and encoded again. */
const join = (parts: readonly (string | Uint8Array)[]): Buffer =>
  Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part) : part)));

function takeBatch(queue: Queued[]): Queued[] {
  let bytes = 0;
  const end = queue.findIndex(({ entry }) => (bytes += entry.length) > BATCH_BYTES);
  return queue.splice(0, end === -1 ? queue.length : Math.max(1, end));
}

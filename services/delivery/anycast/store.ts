/**
 * Storage for role requests (§8.1), behind an interface that tests also implement in memory. A request is a message
 * in the queue (the TASK stream). Its row is a KV entry that records who took it, or that it was cancelled.
 *
 * Invariants
 * 1. Reads that guard a decision go to the stream leader. A full scan may be stale, because the writes based on it are
 *    conditional.
 * 2. `create` and `cas` throw `conflict` if the row exists or has changed.
 * 3. A row is deleted by revision, so a concurrent update survives. No delete marker is left.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { administer } from "../../../shared/core/broker/admin.ts";
import { entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { isFromLeader } from "../../../shared/core/broker/leader-answer.ts";
import { type StoredEntry, leaderGet, leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import type { BucketRow } from "../../../shared/core/broker/storage/rows.ts";
import { isKvTombstone } from "../../../shared/core/broker/storage/stored-headers.ts";
import { type Writer, createWriter } from "../../../shared/core/broker/storage/write.ts";
import { kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { roleDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import { parseSubject } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { shareReads } from "../../../shared/core/async/shared-reads.ts";
import { type NoticeWriter, createNoticeWriter } from "./notice-writer.ts";
import { AnycastRow, type StoredRequest } from "./row.ts";

export type FoundRow = {
  readonly key: string;
  readonly revision: number;
  /** `undefined` for a delete marker, which only a manual deletion leaves. */
  readonly row: AnycastRow | undefined;
};

export type ScannedRequestRow = {
  readonly key: string;
  readonly revision: number;
  readonly row: AnycastRow | "unreadable";
};

export type AnycastStore = NoticeWriter & {
  /** Creation time of the queue, exactly as the broker reports it. This is the queue's epoch. */
  readonly created: () => Promise<string>;
  readonly queue: () => Promise<{ readonly created: string; readonly firstSeq: number }>;
  readonly request: (seq: number) => Promise<StoredRequest | undefined>;
  /** Returns false if the request did not exist. */
  readonly deleteRequest: (seq: number) => Promise<boolean>;
  readonly row: (key: string) => Promise<FoundRow | undefined>;
  /** Rows for this sequence, at most one for each epoch of the queue. Returns up to `MAX_EPOCHS`, in write order. */
  readonly rowsAt: (seq: number) => Promise<FoundRow[]>;
  readonly create: (key: string, row: AnycastRow) => Promise<number>;
  readonly cas: (key: string, row: AnycastRow, revision: number) => Promise<number>;
  readonly remove: (revision: number) => Promise<void>;
  readonly rows: () => AsyncIterable<ScannedRequestRow>;
  /** Number of unacknowledged deliveries for each role. */
  readonly unackedByRole: () => Promise<ReadonlyMap<string, number>>;
};

const MAX_EPOCHS = 16;
const PAGE = 256;

export function brokerAnycastStore(
  nc: NatsConnection,
  space: string,
  writer: Writer = createWriter({ nc }),
): AnycastStore {
  const { task, dm } = spaceNames(space);
  const bucket = bucketOf({ store: nc, space, writer }, "anycast");
  const { stream } = bucket;
  const toFoundRow = (entry: StoredEntry): FoundRow => {
    const key = kvKeyOf(bucket.name, entry.subject) ?? "";
    return { key, revision: entry.seq, row: isKvTombstone(entry.headers) ? undefined : parseRow(key, entry.data) };
  };
  const readCreated = shareReads(async (name) => (await streamState(nc, name)).created);
  return {
    created: () => readCreated(task),
    queue: () => streamState(nc, task),
    request: async (seq) => {
      const entry = await leaderGet(nc, task, seq);
      return entry === undefined ? undefined : requestOf(entry);
    },
    deleteRequest: (seq) => writer.effect(() => deleteMessage(nc, task, seq)),
    row: async (key) => {
      const entry = await leaderLast(nc, stream, bucket.subject(key));
      return entry === undefined ? undefined : toFoundRow(entry);
    },
    rowsAt: async (seq) => {
      const all: FoundRow[] = [];
      for await (const entry of entriesAfter(nc, { stream, filter: bucket.subject(`r.*.${seq}`), after: 0 })) {
        if (all.push(toFoundRow(entry)) === MAX_EPOCHS) break;
      }
      return all;
    },
    create: (key, row) => bucket.put(key, row, { ifRevision: 0 }),
    cas: (key, row, revision) => bucket.put(key, row, { ifRevision: revision }),
    remove: async (revision) => {
      await writer.effect(() => deleteMessage(nc, stream, revision));
    },
    rows: async function* rows() {
      for await (const row of bucket.rows({ filter: "r.>", limit: PAGE })) yield* parseScanned(row);
    },
    unackedByRole: () => unackedByRole(nc, task),
    ...createNoticeWriter(nc, writer, dm),
  };
}

/** Every consumer on the queue is named after its role (`roleDurable`). */
function unackedByRole(nc: NatsConnection, task: string): Promise<ReadonlyMap<string, number>> {
  const prefix = roleDurable("x").slice(0, -1);
  // Unlike `consumersOf`, this list leaves out a consumer that has no leader.
  return administer(nc, "list role consumers", async ({ consumers }) => {
    const counts = new Map<string, number>();
    for await (const info of consumers.list(task)) {
      const { name, num_ack_pending: count } = info;
      if (name.startsWith(prefix) && isFromLeader(nc, info)) counts.set(name.slice(prefix.length), count);
    }
    return counts;
  });
}

function requestOf(entry: StoredEntry): StoredRequest {
  const read = readDelivery(entry.subject, entry.data, entry.headers?.keys() ?? []);
  const split = parseSubject(entry.subject);
  return { role: split?.rest ?? "", sender: split?.sender ?? "", id: read.ok ? read.delivery.message.id : undefined };
}

function* parseScanned({ key, seq: revision, kind, data }: BucketRow): Generator<ScannedRequestRow> {
  if (kind === "marker") return;
  try {
    yield { key, revision, row: parseRow(key, data) };
  } catch {
    yield { key, revision, row: "unreadable" };
  }
}

/** Throws for a corrupt row or one from a newer version, so that it is never mistaken for a missing one. */
function parseRow(key: string, data: Uint8Array): AnycastRow {
  try {
    return AnycastRow.parse(parseJson(data));
  } catch (cause) {
    throw new CotalError(ErrorCode.Internal, `cannot parse request row ${key}`, {
      next: "run the same version of every delivery process, and check storage with cotal doctor",
      cause,
    });
  }
}

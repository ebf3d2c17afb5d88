/** A `LedgerStore` backed by JetStream. All reads go to the stream leader and nothing is cached. */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Bucket, bucketOf } from "../../core/broker/storage/bucket.ts";
import { leaderLast } from "../../core/broker/storage/reads.ts";
import type { Writer } from "../../core/broker/storage/write.ts";
import { encodeJson } from "../../core/contract/json.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { rawRow, scanWithLeaderReads } from "./scan.ts";
import type { LedgerStore, ReadBucket } from "./store.ts";

/**
 * Writes go through `writer`, which tests use to inject crashes. The primary auth process passes its own `scan`; the default
 * uses one leader read per row.
 */
export function brokerLedgerStore(
  nc: NatsConnection,
  writer: Writer,
  space: string,
  scan: LedgerStore["scan"] = scanWithLeaderReads(nc, space),
): LedgerStore {
  const context = { store: nc, names: spaceNames(space), writer };
  const open = (name: ReadBucket): Bucket => bucketOf(context, name);
  return {
    read: async (name, key) => {
      const bucket = open(name);
      const entry = await leaderLast(nc, bucket.stream, bucket.subject(key));
      return entry === undefined ? { kind: "absent" } : rawRow(entry);
    },
    create: (name, key, value) => open(name).put(key, value, { ifRevision: 0 }),
    cas: async (name, key, value, revision) => {
      const bucket = open(name);
      // Unlike `put`, this rejects revision 0 instead of creating the row.
      return writer.cas(bucket.stream, bucket.subject(key), encodeJson(value), revision);
    },
    scan,
    keys: async (name, filter) => {
      const found = new Set<string>();
      for await (const row of open(name).rows({ filter, limit: 100, via: "leader" })) {
        if (row.kind === "value") found.add(row.key);
      }
      return [...found];
    },
  };
}

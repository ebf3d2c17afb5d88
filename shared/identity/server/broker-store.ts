/** A `LedgerStore` backed by JetStream. All reads go to the stream leader and nothing is cached. */
import type { NatsConnection } from "@nats-io/transport-node";
import { allRows, leaderLast } from "../../core/broker/storage/reads.ts";
import type { Writer } from "../../core/broker/storage/write.ts";
import { kvKey } from "../../core/contract/broker-subjects.ts";
import { encodeJson } from "../../core/contract/json.ts";
import { bucketStream, spaceNames } from "../../core/contract/names.ts";
import { rawRow, scanWithLeaderReads } from "./scan.ts";
import type { LedgerStore, ReadBucket } from "./store.ts";

/**
 * Writes go through `writer`, which tests use to inject crashes. The authority plane passes its own `scan`; the default
 * uses one leader read per row.
 */
export function brokerLedgerStore(
  nc: NatsConnection,
  writer: Writer,
  space: string,
  scan: LedgerStore["scan"] = scanWithLeaderReads(nc, space),
): LedgerStore {
  const { bucket } = spaceNames(space);
  const locate = (name: ReadBucket, key: string) => ({
    stream: bucketStream(bucket[name]),
    subject: kvKey(bucket[name], key),
  });
  return {
    read: async (name, key) => {
      const { stream, subject } = locate(name, key);
      const entry = await leaderLast(nc, stream, subject);
      return entry === undefined ? { kind: "absent" } : rawRow(entry);
    },
    create: async (name, key, value) => {
      const { stream, subject } = locate(name, key);
      return writer.create(stream, subject, encodeJson(value));
    },
    cas: async (name, key, value, revision) => {
      const { stream, subject } = locate(name, key);
      return writer.cas(stream, subject, encodeJson(value), revision);
    },
    scan,
    keys: async (name, filter) => {
      const found = new Set<string>();
      for await (const row of allRows(nc, bucket[name], { filter, limit: 100, via: "leader" })) {
        if (row.kind === "value") found.add(row.key);
      }
      return [...found];
    },
  };
}

/**
 * Reads and purges evidence rows: the `natkey.` keys of the auth bucket, one for each accepted connection.
 *
 * Invariants
 * 1. Purging leaves no trace of a row, which must never happen to the bucket's permanent rows. `purge` therefore takes
 *    the connection's public nkey and builds the KV key itself.
 * 2. A purge overwrites the row, by compare-and-set, with a KV purge marker that has a TTL. The bucket keeps one
 *    message per key, so nothing remains once the marker expires.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { rowPage } from "../../../shared/core/broker/storage/reads.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { actorKey } from "../../../shared/identity/rows/actors.ts";
import type { Evidence } from "./prune-natkeys.ts";

/** Long enough for a scan in progress to see the deletion. */
export const MARKER_SECONDS = 60;

export function createEvidenceStore(nc: NatsConnection, writer: Pick<Writer, "cas">, space: string): Evidence {
  const { auth } = spaceNames(space).bucket;
  const marker = { headers: { [Header.KvOperation]: "PURGE", [Header.Ttl]: String(MARKER_SECONDS) } };
  return {
    page: (cursor, limit) =>
      rowPage(nc, auth, {
        filter: actorKey.allNatkeys,
        limit,
        via: "leader",
        ...(cursor === undefined ? {} : { cursor }),
      }),
    purge: (userKey, seq) =>
      writer.cas(bucketStream(auth), kvKey(auth, actorKey.natkey(userKey)), new Uint8Array(), seq, marker),
  };
}

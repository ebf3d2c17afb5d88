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
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { actorKey } from "../../../shared/identity/rows/actors.ts";
import type { Evidence } from "./prune-natkeys.ts";

/** Long enough for a scan in progress to see the deletion. */
export const MARKER_SECONDS = 60;

export function createEvidenceStore(nc: NatsConnection, writer: Pick<Writer, "cas">, space: string): Evidence {
  const auth = bucketOf({ store: nc, space }, "auth");
  const marker = { headers: { [Header.KvOperation]: "PURGE", [Header.Ttl]: String(MARKER_SECONDS) } };
  return {
    page: (cursor, limit) => auth.page({ filter: actorKey.allNatkeys, limit, via: "leader", cursor }),
    purge: (userKey, seq) =>
      writer.cas(auth.stream, auth.subject(actorKey.natkey(userKey)), new Uint8Array(), seq, marker),
  };
}

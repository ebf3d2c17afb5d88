/**
 * Removes a message from a stream that forbids deletes and purges, and keeps one message per subject. The message is
 * replaced by a marker, which the broker drops after a second.
 *
 * Invariants
 * 1. The write is a compare-and-set, so a message that has changed since it was read stays.
 * 2. That marker replaces a lasting one, and not the message itself. After a crash, the broker brings back what an
 *    expired message had replaced (`shared/daemon/returned-messages`).
 */
import type { MsgHdrs, NatsConnection } from "@nats-io/transport-node";
import type { StreamConfig } from "@nats-io/jetstream";
import { administer } from "../admin.ts";
import { deleteMessage } from "./delete.ts";
import { Header } from "../../contract/headers.ts";
import { type StoredEntry, leaderEntries, leaderLast } from "./leader.ts";
import { isPruned } from "./stored-headers.ts";
import { createWriter, unlessConflict } from "./write.ts";

/** The shortest TTL that the broker accepts. Until it has passed, reads find nothing, but a create conflicts. */
export const REMOVAL_MS = 1000;

const marker = (ttl: string) => ({
  headers: { [Header.KvOperation]: "PURGE", [Header.Ttl]: ttl, [Header.Pruned]: "1" },
});
const EXPIRING_MARKER = marker(String(REMOVAL_MS / 1000));
export const LASTING_MARKER = marker("never");

export const isLastingMarker = (headers: MsgHdrs | undefined): boolean =>
  isPruned(headers) && headers?.get(Header.Ttl) === "never";

/** Does nothing if the message has changed or is gone. `data` is what the stream's consumers receive with the marker. */
export async function removeEntry(
  nc: NatsConnection,
  stream: string,
  { subject, seq }: Pick<StoredEntry, "subject" | "seq">,
  data: Uint8Array = new Uint8Array(),
): Promise<void> {
  const writer = createWriter({ nc });
  const lasting = await unlessConflict(writer.cas(stream, subject, data, seq, LASTING_MARKER));
  if (lasting !== undefined) await unlessConflict(writer.cas(stream, subject, data, lasting, EXPIRING_MARKER));
}

/** Removes a message in the way that its stream allows. In an append-only stream, the subject's earlier messages go too. */
export async function removeMessage(
  nc: NatsConnection,
  { name, deny_delete: deniesDelete, max_msgs_per_subject: perSubject }: StreamConfig,
  { subject, seq }: Pick<StoredEntry, "subject" | "seq">,
  markerData?: Uint8Array,
): Promise<void> {
  if (!deniesDelete) await deleteMessage(nc, name, seq);
  else if (perSubject === 1) await removeEntry(nc, name, { subject, seq }, markerData);
  else
    await administer(nc, `purge from ${name}`, ({ streams }) => streams.purge(name, { filter: subject, seq: seq + 1 }));
}

export async function removeSubject(nc: NatsConnection, stream: string, subject: string): Promise<void> {
  const entry = await leaderLast(nc, stream, subject);
  if (entry !== undefined) await removeEntry(nc, stream, entry);
}

/** Removes every message whose subject matches the filter. */
export async function removeMatching(nc: NatsConnection, stream: string, filter: string): Promise<void> {
  for await (const entry of leaderEntries(nc, stream, filter)) await removeEntry(nc, stream, entry);
}

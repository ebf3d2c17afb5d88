/**
 * Removes a message from a stream that forbids deletes and purges, and keeps one message per subject. The message is
 * replaced by a marker, which the broker drops after a second.
 *
 * Invariant: the write is a compare-and-set, so a message that has changed since it was read stays.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { Header } from "../../contract/headers.ts";
import { type StoredEntry, leaderEntries, leaderLast } from "./leader.ts";
import { createWriter, unlessConflict } from "./write.ts";

/** The shortest TTL that the broker accepts. Until it has passed, reads find nothing, but a create conflicts. */
export const REMOVAL_MS = 1000;

const MARKER = {
  headers: { [Header.KvOperation]: "PURGE", [Header.Ttl]: String(REMOVAL_MS / 1000), [Header.Pruned]: "1" },
};

/** Does nothing if the message has changed or is gone. `data` is what the stream's consumers receive with the marker. */
export async function removeEntry(
  nc: NatsConnection,
  stream: string,
  { subject, seq }: Pick<StoredEntry, "subject" | "seq">,
  data: Uint8Array = new Uint8Array(),
): Promise<void> {
  await unlessConflict(createWriter({ nc }).cas(stream, subject, data, seq, MARKER));
}

export async function removeSubject(nc: NatsConnection, stream: string, subject: string): Promise<void> {
  const entry = await leaderLast(nc, stream, subject);
  if (entry !== undefined) await removeEntry(nc, stream, entry);
}

/** Removes every message whose subject matches the filter. */
export async function removeMatching(nc: NatsConnection, stream: string, filter: string): Promise<void> {
  for await (const entry of leaderEntries(nc, stream, filter)) await removeEntry(nc, stream, entry);
}

/** Keys that identify a message across redeliveries. */
import { createHash, randomUUID } from "node:crypto";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";

/** If the message has no id, its stream sequence is used, or else a random value. */
export function keyOf({ kind, from, id, receivedSeq, ts }: InboxItem): string {
  return messageKey(kind, from.id, id === "" ? [receivedSeq ?? randomUUID(), ts] : id);
}

export function messageKey(kind: InboxItem["kind"], sender: string, id: unknown): string {
  return createHash("sha256")
    .update(JSON.stringify([kind, sender, id]))
    .digest("base64url")
    .slice(0, 22);
}

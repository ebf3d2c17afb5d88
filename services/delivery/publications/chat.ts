/**
 * Links the conversations of chat clients to their threads.
 *
 * Invariant: an answered conversation is continued in its thread by at most one message, and by none if two threads have
 * had the same words. So an edit never sees what it has replaced, and two people with one token never share a thread.
 */
import type { ChatAnswer, ChatArgs } from "../../../shared/a2a/contract/chat.ts";
import { ChatRow, chatKey } from "../../../shared/a2a/rows.ts";
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { REQUEST_LIMITS } from "../../../shared/requests/contract/requests.ts";

const ttlSeconds = REQUEST_LIMITS.resultRetentionMs / 1000;

/** Every operation is safe to repeat. */
export async function handleChat(records: Bucket, args: ChatArgs): Promise<ChatAnswer> {
  const key = chatKey(args.conversation);
  if (args.op === "latest") return { messageId: (await records.read(key, ChatRow))?.value.messageId };
  const { messageId } = args;
  if (args.op === "end") {
    await change(records, key, (row) => {
      if (row === undefined) return { v: 1, messageId, contextId: args.contextId };
      return row.messageId === messageId ? row : { ...row, isAmbiguous: true };
    });
    return {};
  }
  const [, earlier] = await Promise.all([
    change(records, key, () => ({ v: 1, messageId })),
    args.earlier === undefined ? undefined : claim(records, chatKey(args.earlier), messageId),
  ]);
  return { contextId: earlier?.continuedBy === messageId ? earlier.contextId : undefined };
}

const claim = (records: Bucket, key: string, messageId: string): Promise<ChatRow | undefined> =>
  change(records, key, (row) =>
    row === undefined || row.isAmbiguous === true || row.continuedBy !== undefined
      ? row
      : { ...row, continuedBy: messageId },
  );

/** `next` returns its argument to leave the row as it is. */
async function change(
  records: Bucket,
  key: string,
  next: (row: ChatRow | undefined) => ChatRow | undefined,
): Promise<ChatRow | undefined> {
  for (;;) {
    const stored = await records.read(key, ChatRow);
    const row = next(stored?.value);
    if (row === undefined || row === stored?.value) return row;
    if ((await records.tryPut(key, row, { ifRevision: stored?.revision, ttlSeconds })) !== undefined) return row;
  }
}

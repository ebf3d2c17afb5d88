/**
 * A request of 0.7.0 does not name the conversation that it was sent in. Without that, its answer would look like one from
 * before an erasure. Only the first request in a thread's queue has been sent and can still change the thread.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RequestRow, ThreadRow, requestKey, requestTtlSeconds } from "../../../shared/requests/rows.ts";
import type { MigrationContext } from "./context.ts";

const PAGE = 1000;
const ATTEMPTS = 8;

const lacksConversation = ({ thread, route, conversation, erasedAt }: RequestRow): boolean =>
  thread !== undefined && route !== undefined && conversation === undefined && erasedAt === undefined;

export async function nameConversations(context: MigrationContext, onItem: () => void): Promise<void> {
  const records = bucketOf(context, "records");
  const conversations = new Map<string, string>();
  for await (const { value: thread } of records.scan(ThreadRow, { filter: recordFilter("thread"), limit: PAGE })) {
    onItem();
    const [firstId] = thread.queue;
    if (firstId === undefined) continue;
    const key = requestKey(thread.sender, firstId);
    const request = (await records.readIfValid(key, RequestRow))?.value;
    if (request?.sender.uid === thread.sender.uid && lacksConversation(request))
      conversations.set(key, thread.conversation);
  }
  if (conversations.size === 0) return;
  await context.withUpgrader(async (upgrader) => {
    const writable = bucketOf({ store: upgrader, space: context.space }, "records");
    for (const [key, conversation] of conversations) {
      await retryOnConflict(ATTEMPTS, async () => {
        const row = await records.read(key, RequestRow);
        if (row === undefined || !lacksConversation(row.value)) return;
        const ttlSeconds = requestTtlSeconds(row.value, context.now());
        await writable.put(key, { ...row.value, conversation }, { ifRevision: row.revision, ttlSeconds });
      });
      onItem();
    }
  });
}

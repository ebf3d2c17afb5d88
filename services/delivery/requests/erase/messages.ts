/**
 * Removes an actor's direct messages and role requests, and their files.
 *
 * Invariant: a file is removed before the message that names it, because nothing else may link it to its request.
 */
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { deleteMessage } from "../../../../shared/core/broker/storage/delete.ts";
import { entriesAfter } from "../../../../shared/core/broker/storage/leader.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import { type StoredFile, fileIdOfIndex } from "../../../../shared/messaging/contract/file-store.ts";
import { type Delivery, readDelivery } from "../../../../shared/messaging/contract/message.ts";
import { filesIn } from "../../../../shared/requests/contract/status.ts";
import { RequestRow, requestsOf } from "../../../../shared/requests/rows.ts";
import { FileStore } from "../../files/store.ts";
import type { RequestContext } from "../context.ts";

const CONCURRENT_DELETES = 8;
const PAGE_ROWS = 256;

/** `delivery` is undefined for a malformed message. */
type StoredMessage = { readonly stream: string; readonly seq: number; readonly delivery: Delivery | undefined };

export type MessageFilter = (delivery: Delivery | undefined) => boolean;

/** `sharedFiles` have been kept, because a message or request that stays names the same content. */
export type Removal = { readonly messages: number; readonly files: number; readonly sharedFiles: number };

/** Yields the actor's queued role requests, and the direct messages from and to it that come after `afterDm`. */
export async function* messagesOf(
  { store, space }: RequestContext,
  actor: Principal,
  afterDm = 0,
): AsyncGenerator<StoredMessage> {
  const [{ dm, task }, subjects] = [spaceNames(space), spaceSubjects(space)];
  const positions = [
    { stream: dm, filter: subjects.instGrant(actor), after: afterDm },
    { stream: dm, filter: subjects.instTo(actor), after: afterDm },
    ...(afterDm === 0 ? [{ stream: task, filter: subjects.svcGrant(actor), after: 0 }] : []),
  ];
  for (const position of positions) {
    for await (const { seq, subject, data } of entriesAfter(store, position)) {
      const read = readDelivery(subject, data);
      yield { stream: position.stream, seq, delivery: read.ok ? read.delivery : undefined };
    }
  }
}

/** The id of the message of `sender` that this one is, or answers. */
export function ownMessageId(sender: Principal, { from, target, message }: Delivery): string | undefined {
  const address = dotForm(sender);
  if (target === address && message.replyTo !== undefined) return message.replyTo;
  return from === address ? message.id : undefined;
}

/**
 * `digests` name further files to remove, whoever uploaded them. Of `copies`, only the actor's own uploads are removed,
 * because another caller may have uploaded the same content for a request that it is about to send.
 */
export async function removeMessages(
  context: RequestContext,
  actor: Principal,
  isErased: MessageFilter,
  digests: readonly string[] = [],
  copies: readonly string[] = [],
): Promise<Removal> {
  const erased: Omit<StoredMessage, "delivery">[] = [];
  const [unneeded, needed] = [new Set(digests), new Set<string>()];
  for await (const { stream, seq, delivery } of messagesOf(context, actor)) {
    const matches = isErased(delivery);
    if (matches) erased.push({ stream, seq });
    for (const { digest } of filesIn(delivery?.message.parts ?? [])) (matches ? unneeded : needed).add(digest);
  }
  const candidates = new Set([...unneeded, ...copies]);
  if (candidates.size > 0) for await (const digest of filesOfKeptRequests(context, actor)) needed.add(digest);

  const store = new FileStore(context.store, context.space);
  let [files, sharedFiles] = [0, 0];
  for (const digest of candidates) {
    for await (const { file, seq } of store.find(digest, { kind: "dm", to: dotForm(actor) })) {
      if (!unneeded.has(digest) && file.from !== dotForm(actor)) continue;
      if (needed.has(digest)) sharedFiles += 1;
      else if (await store.remove(file, seq)) files += 1;
    }
  }
  const deleted = await mapConcurrent(erased, CONCURRENT_DELETES, ({ stream, seq }) =>
    deleteMessage(context.store, stream, seq),
  );
  return { messages: deleted.filter(Boolean).length, files, sharedFiles };
}

async function* filesOfKeptRequests(context: RequestContext, sender: Principal): AsyncGenerator<string> {
  const page = { filter: requestsOf(sender), cursor: 1, limit: PAGE_ROWS };
  for await (const { value } of bucketOf(context, "records").scan(RequestRow, page))
    if (value.erasedAt === undefined) yield* value.files ?? [];
}

/** Yields the files that the actor has uploaded, or that were uploaded for it. */
export async function* filesOf(
  context: RequestContext,
  actor: Principal,
): AsyncGenerator<{ readonly file: StoredFile; readonly seq: number; readonly storedAt: number }> {
  const store = new FileStore(context.store, context.space);
  for await (const { subject, timeMs } of store.entries(store.subjects.indexOfActor(dotForm(actor)))) {
    const record = await store.record(fileIdOfIndex(subject));
    if (record?.file !== undefined) yield { file: record.file, seq: record.seq, storedAt: timeMs };
  }
}

export async function removeAllFiles(context: RequestContext, actor: Principal): Promise<number> {
  const store = new FileStore(context.store, context.space);
  let removed = 0;
  for await (const { file, seq } of filesOf(context, actor)) if (await store.remove(file, seq)) removed += 1;
  return removed;
}

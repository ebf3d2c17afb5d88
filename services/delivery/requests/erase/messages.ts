/**
 * Removes an actor's direct messages and role requests, and their files.
 *
 * Invariant: a file is removed before the message that names it, because nothing else may link it to its request.
 */
import { mapConcurrent } from "../../../../shared/core/async/map-concurrent.ts";
import { eraseMessage } from "../../../../shared/core/broker/storage/delete.ts";
import { type StreamPosition, entriesAfter } from "../../../../shared/core/broker/storage/leader.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import { type StoredFile, fileIdOfIndex } from "../../../../shared/messaging/contract/file-store.ts";
import { type Delivery, readDelivery } from "../../../../shared/messaging/contract/message.ts";
import { filesIn } from "../../../../shared/requests/contract/status.ts";
import { FileStore } from "../../file-store/store.ts";
import type { RequestContext } from "../context.ts";
import { lookupKey } from "../lookup/lookup.ts";

/** The broker erases one message at a time, and each call has a timeout. */
const CONCURRENT_DELETES = 2;

/** `delivery` is undefined for a malformed message. */
type StoredMessage = { readonly stream: string; readonly seq: number; readonly delivery: Delivery | undefined };

export type MessageFilter = (delivery: Delivery | undefined) => boolean;

/** Keys of the index, or all of an actor's messages. */
export type MessageScope = readonly string[] | "all";

/** `among` must cover every message that `isErased` accepts. */
export type ErasedMessages = { readonly among: MessageScope; readonly isErased: MessageFilter };

/** `sharedFiles` counts the contents that were kept, because a message or request that stays names them too. */
export type Removal = { readonly messages: number; readonly files: number; readonly sharedFiles: number };

/** Yields all the actor's queued role requests, and those direct messages from and to it that are in the scope. */
export async function* messagesOf(
  context: RequestContext,
  actor: Principal,
  scope: MessageScope,
): AsyncGenerator<StoredMessage> {
  const { space, lookup } = context;
  const { dm, task } = spaceNames(space);
  if (scope === "all") yield* directMessagesOf(context, actor, 0);
  else for await (const { seq, value } of lookup.messages.find(scope)) yield { stream: dm, seq, delivery: value };
  yield* messagesAt(context, { stream: task, filter: spaceSubjects(space).svcGrant(actor), after: 0 });
}

/** Reads each direct message from and to the actor that comes after the sequence. */
export async function* directMessagesOf(
  context: RequestContext,
  actor: Principal,
  after: number,
): AsyncGenerator<StoredMessage> {
  const [stream, subjects] = [spaceNames(context.space).dm, spaceSubjects(context.space)];
  for (const filter of [subjects.instGrant(actor), subjects.instTo(actor)])
    yield* messagesAt(context, { stream, filter, after });
}

async function* messagesAt({ store }: RequestContext, position: StreamPosition): AsyncGenerator<StoredMessage> {
  for await (const { seq, subject, data } of entriesAfter(store, position)) {
    const read = readDelivery(subject, data);
    yield { stream: position.stream, seq, delivery: read.ok ? read.delivery : undefined };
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
  { among, isErased }: ErasedMessages,
  digests: readonly string[] = [],
  copies: readonly string[] = [],
): Promise<Removal> {
  const erased: Omit<StoredMessage, "delivery">[] = [];
  const [unneeded, needed] = [new Set(digests), new Set<string>()];
  for await (const { stream, seq, delivery } of messagesOf(context, actor, among)) {
    const matches = isErased(delivery);
    if (matches) erased.push({ stream, seq });
    for (const { digest } of filesIn(delivery?.message.parts ?? [])) (matches ? unneeded : needed).add(digest);
  }
  const candidates = new Set([...unneeded, ...copies]);

  const store = new FileStore(context.store, context.space);
  let [files, sharedFiles] = [0, 0];
  for (const digest of candidates) {
    let isShared: boolean | undefined;
    for await (const { file, seq } of store.find(digest, { kind: "dm", to: dotForm(actor) })) {
      if (!unneeded.has(digest) && file.from !== dotForm(actor)) continue;
      isShared ??= needed.has(digest) || (await isStillNamed(context, lookupKey.file(actor, digest), isErased));
      if (isShared) break;
      if (await store.erase(file, seq)) files += 1;
    }
    if (isShared === true) sharedFiles += 1;
  }
  const deleted = await mapConcurrent(erased, CONCURRENT_DELETES, ({ stream, seq }) =>
    eraseMessage(context.store, stream, seq),
  );
  return { messages: deleted.filter(Boolean).length, files, sharedFiles };
}

/** Whether a request or a direct message that stays has the file with this key. The newest are the likeliest to exist. */
async function isStillNamed({ lookup }: RequestContext, key: string, isErased: MessageFilter): Promise<boolean> {
  const order = { isNewestFirst: true };
  if ((await lookup.requests.find([key], order).next()).done !== true) return true;
  for await (const { value } of lookup.messages.find([key], order)) if (!isErased(value)) return true;
  return false;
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
  for await (const { file, seq } of filesOf(context, actor)) if (await store.erase(file, seq)) removed += 1;
  return removed;
}

/**
 * Links files to the requests that carry them, so that a file is kept while its thread is in use.
 *
 * Invariant: a link is stored before the request or the end that names the file. It is an entry of the file's index, and
 * is removed with the file.
 */
import { z } from "zod";
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderGet, leaderLastSeq } from "../../../shared/core/broker/storage/leader.ts";
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { canonicalDigest, canonicalJson, digestHex } from "../../../shared/core/contract/canonical.ts";
import { encodeJson, parseJson } from "../../../shared/core/contract/json.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { type StoredFile, fileIdOfIndex } from "../../../shared/messaging/contract/file-store.ts";
import type { Part } from "../../../shared/messaging/contract/parts.ts";
import type { Destination } from "../../../shared/messaging/contract/recipients-shapes.ts";
import { destinationOf } from "../../../shared/requests/client/files.ts";
import { filesIn } from "../../../shared/requests/contract/status.ts";
import { RequestRow, ThreadRow, requestKey, threadKey } from "../../../shared/requests/rows.ts";
import { FileStore } from "./store.ts";

/** The keys of two rows in the records bucket. */
const Link = z.object({ request: z.string(), thread: z.string() });

type Context = { readonly store: NatsConnection; readonly space: string };

export const linkRequestFiles = (context: Context, request: RequestRow, parts: readonly Part[]): Promise<void> =>
  linkFiles(context, request, parts, destinationOf(request.to));

export const linkAnswerFiles = (context: Context, request: RequestRow, parts: readonly Part[]): Promise<void> =>
  linkFiles(context, request, parts, destinationOf({ agent: dotForm(request.sender) }));

async function linkFiles(
  context: Context,
  request: RequestRow,
  parts: readonly Part[],
  to: Destination,
): Promise<void> {
  const digests = new Set(filesIn(parts).map(({ digest }) => digest));
  if (digests.size === 0) return;
  const store = new FileStore(context.store, context.space);
  // The follow-ups of a request without a thread have its id as their thread.
  const thread = threadKey({ ...request, thread: request.thread ?? request.id });
  const link: z.infer<typeof Link> = { request: requestKey(request.sender, request.id), thread };
  const name = digestHex(canonicalDigest(link)).slice(0, 32);
  for (const digest of digests) {
    const file = await newestFile(store, digest, dotForm(request.sender), to);
    if (file === undefined) continue;
    await unlessConflict(store.writer.create(store.stream, store.subjects.link(file, name), encodeJson(link)));
  }
}

/** Of the files from or for `actor`. Linking them all would keep each copy of a file that it sends every day. */
async function newestFile(
  store: FileStore,
  digest: string,
  actor: string,
  to: Destination,
): Promise<StoredFile | undefined> {
  const reader = { kind: "dm", to: actor } as const;
  const matches = (file: StoredFile): boolean => canonicalJson(file.to) === canonicalJson(to);
  const lastSeq = await leaderLastSeq(store.nc, store.stream, store.subjects.indexOfDigest(digest, reader));
  if (lastSeq === 0) return undefined;
  const last = await leaderGet(store.nc, store.stream, lastSeq);
  const likeliest = last && (await store.record(fileIdOfIndex(last.subject)))?.file;
  if (likeliest !== undefined && matches(likeliest)) return likeliest;
  let newest: StoredFile | undefined;
  for await (const { file } of store.find(digest, reader)) if (matches(file)) newest = file;
  return newest;
}

/** Whether a request or a thread of the file is open, or has changed after `sinceMs`. */
export async function isInThread(store: FileStore, file: StoredFile, sinceMs: number): Promise<boolean> {
  const records = bucketOf({ store: store.nc, space: store.space }, "records");
  for await (const { data } of store.entries(store.subjects.link(file, "*"))) {
    const link = Link.parse(parseJson(data));
    const [request, thread] = await Promise.all([
      records.readIfValid(link.request, RequestRow),
      records.readIfValid(link.thread, ThreadRow),
    ]);
    if (request !== undefined && (request.value.end === undefined || request.timeMs > sinceMs)) return true;
    if (thread !== undefined && (thread.value.queue.length > 0 || thread.timeMs > sinceMs)) return true;
  }
  return false;
}

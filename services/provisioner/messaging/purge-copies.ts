/** Removes members' copies of purged posts. A copy's subject names its member and not its channel, so all are read. */
import type { NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { type StoredEntry, entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { type Page, directPage } from "../../../shared/core/broker/storage/pages.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { parseSubject, spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { currentMarkers } from "../../../shared/messaging/server/markers.ts";

/** Without a channel, the posts of all channels. `lastSeq` is the sequence of the newest. */
export type PurgedPosts = { readonly space: string; readonly channel: string | undefined; readonly lastSeq: number };

const PAGE = 1000;
const CONCURRENCY = 8;

/** Waits for a limited time, because fan-out may not be running. It then has no posts in memory either. */
export async function waitForFanOut(nc: NatsConnection, posts: PurgedPosts, timeoutMs: number): Promise<void> {
  await retry({ until: Boolean, delay: 50, timeoutMs }, async () => {
    const markers = await currentMarkers(nc, posts.space, () => Promise.resolve(0));
    return markers.every(({ row }) => row === undefined || row.sequence >= posts.lastSeq);
  });
}

export async function removeCopies(nc: NatsConnection, { space, channel, lastSeq }: PurgedPosts): Promise<void> {
  const [stream, filter] = [spaceNames(space).dlv, spaceSubjects(space).dlvAll];
  const removeIfPurged = async ({ seq, headers }: StoredEntry): Promise<void> => {
    const source = parseSubject(headers?.get(Header.SourceSubject) ?? "");
    if (source === undefined || (channel !== undefined && source.rest !== channel)) return;
    if (Number(headers?.get(Header.SourceSequence)) <= lastSeq) await deleteMessage(nc, stream, seq);
  };
  let after = 0;
  for (let fromSeq: number | undefined = 1; fromSeq !== undefined;) {
    const { messages, nextSeq }: Page = await directPage(nc, stream, { filter, fromSeq, batch: PAGE });
    await mapConcurrent(messages, CONCURRENCY, removeIfPurged);
    after = messages.at(-1)?.seq ?? after;
    fromSeq = nextSeq;
  }
  // The pages can come from a replica that is behind.
  for await (const entry of entriesAfter(nc, { stream, filter, after })) await removeIfPurged(entry);
}

/**
 * Reads CHAT, the stream of all channel posts, in order, prefetching one page.
 *
 * Invariants
 * 1. No stored post is skipped. A missing sequence was removed from CHAT before it was read.
 * 2. At most two pages are in memory.
 * 3. Nothing beyond `upToSeq` is read.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Page, type StoredEntry, directPage } from "../../shared/core/broker/storage/reads.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../shared/core/contract/subjects.ts";

const PAGE = 1000;
const PAGE_BYTES = 2 * 1024 * 1024;

export type Posts = {
  /** Returns an empty page at the end of the stream. */
  readonly next: () => Promise<readonly StoredEntry[]>;
  /** Whether more posts were waiting behind the last page. */
  readonly hasBacklog: () => boolean;
};

export function readPosts(nc: NatsConnection, space: string, after: number, upToSeq = Infinity): Posts {
  const stream = spaceNames(space).chat;
  const filter = spaceSubjects(space).chatAll;
  let fromSeq = after + 1;
  let prefetched: Promise<Page> | undefined;
  const page = (): Promise<Page> =>
    directPage(nc, stream, { filter, fromSeq, upToSeq, batch: PAGE, maxBytes: PAGE_BYTES });
  return {
    hasBacklog: () => prefetched !== undefined,
    next: async () => {
      const { messages, done } = await (prefetched ?? page());
      prefetched = undefined;
      const last = messages.at(-1);
      if (last !== undefined) fromSeq = last.seq + 1;
      if (!done && last !== undefined) {
        prefetched = page();
        // Avoid an unhandled rejection. The next call throws the error.
        prefetched.catch(() => undefined);
      }
      return messages;
    },
  };
}

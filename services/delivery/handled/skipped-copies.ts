/**
 * Records which members got no copy of a post because they had already handled it. Only delivery status reads this.
 *
 * A record is stored in the batch that would have held the copies, and expires after an hour. Its subject names a block
 * of consecutive posts, so that it can be found without a search.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import type { BatchMessage } from "../../../shared/core/broker/storage/batch.ts";
import { type StoredEntry, entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { encodeJson, parseJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";

type PostId = Pick<StoredEntry, "seq" | "timeMs">;

/** `members` are indexes into `uids`. The time distinguishes posts that share a sequence after a stream rollback. */
const SkipRecord = z.object({
  uids: z.array(z.string()),
  posts: z.array(z.object({ seq: z.number(), timeMs: z.number(), members: z.array(z.number()) })),
});
type Draft = { readonly uids: Map<string, number>; readonly posts: z.infer<typeof SkipRecord>["posts"] };

const BLOCK_POSTS = 64;
/** Skipped copies per batch, which keeps a record below 200 KB. */
export const MAX_SKIPPED = 4000;
const EXPIRES = { [Header.Ttl]: "1h" } as const;

const blockOf = ({ seq }: PostId): number => Math.floor(seq / BLOCK_POSTS);

export type SkippedCopies = {
  readonly add: (post: PostId, uid: string) => void;
  readonly count: () => number;
  readonly recordCount: () => number;
  /** Returns the records to store, and clears them. */
  readonly takeRecords: () => BatchMessage[];
};

export function createSkippedCopies(space: string): SkippedCopies {
  const { dlvSkipped } = spaceSubjects(space);
  const drafts = new Map<number, Draft>();
  let count = 0;
  return {
    add: (post, uid) => {
      const draft: Draft = drafts.get(blockOf(post)) ?? { uids: new Map(), posts: [] };
      drafts.set(blockOf(post), draft);
      const index = draft.uids.get(uid) ?? draft.uids.size;
      draft.uids.set(uid, index);
      const last = draft.posts.at(-1);
      if (last?.seq === post.seq) last.members.push(index);
      else draft.posts.push({ seq: post.seq, timeMs: post.timeMs, members: [index] });
      count += 1;
    },
    count: () => count,
    recordCount: () => drafts.size,
    takeRecords: () => {
      const records = [...drafts].map(([block, { uids, posts }]) => ({
        subject: dlvSkipped(block),
        data: encodeJson({ uids: [...uids.keys()], posts }),
        headers: EXPIRES,
      }));
      drafts.clear();
      count = 0;
      return records;
    },
  };
}

/** Returns the lifecycle UIDs whose copies of this post were skipped. */
export async function readSkipped(nc: NatsConnection, space: string, post: PostId): Promise<ReadonlySet<string>> {
  const { dlv: copyStream } = spaceNames(space);
  const subject = spaceSubjects(space).dlvSkipped(blockOf(post));
  const found = new Set<string>();
  for await (const entry of entriesAfter(nc, { stream: copyStream, filter: subject, after: 0 })) {
    const { uids, posts } = SkipRecord.parse(parseJson(entry.data));
    const match = posts.find(({ seq, timeMs }) => seq === post.seq && timeMs === post.timeMs);
    for (const index of match?.members ?? []) found.add(uids[index] ?? "");
  }
  return found;
}

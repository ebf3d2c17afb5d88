/** The console's procedures that span all channels. The delivery service decides which of them the user may read. */
import { z } from "zod";
import { isMentioned } from "../../../shared/core/contract/agent-names.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { readActiveChannels, readPosts } from "../read-posts.ts";
import { peerLabel } from "../../../shared/sdk/index.ts";
import { MAX_QUERY_LENGTH, type Snippet, createMatcher, termsOf } from "../search-terms.ts";
import { procedure } from "./procedure.ts";
import { knownNames } from "../../../shared/messaging/client/presence/people.ts";

/** What the page needs to count a post as unread. */
export type PostSummary = {
  readonly channel: string;
  readonly seq: number;
  /** By the sender's clock, like `Message.at`. */
  readonly at: number;
  readonly isOwn: boolean;
  /** Present if the post mentions the user. */
  readonly mention?: { readonly sender: string; readonly text: string } | undefined;
};

export type Hit = {
  readonly to: string;
  readonly seq: number;
  readonly at: number;
  readonly sender: string;
  readonly snippet: Snippet;
};

const PAGE = 500;
const EXCERPT_LENGTH = 300;
/** One search request ends at the first of these limits. */
const SEARCH = { hits: 50, posts: 5000, pages: 40 };

const seq = z.int().min(1).optional();
const query = z
  .string()
  .max(MAX_QUERY_LENGTH)
  .refine((text) => termsOf(text).length > 0, "type a word to search for");

export const POSTS = {
  activeChannels: procedure(z.object({}), ({ session }) => readActiveChannels(session)),
  posts: procedure(z.object({ fromSeq: seq, upToSeq: seq }), async ({ session }, range) => {
    const { id, name, principal } = session.me;
    const { posts, olderUpToSeq, unreadable } = await readPosts(session, { ...range, last: PAGE });
    const summaries = posts.map(({ channel, seq, ts, from, mentions, text }): PostSummary => {
      const isOwn = from.id === id;
      const isMention = !isOwn && [name, principal.actor].some((own) => isMentioned(mentions, own));
      const mention = {
        sender: peerLabel(from, principal.owner, knownNames(session)),
        text: keepStart(text, EXCERPT_LENGTH),
      };
      return { channel, seq, at: ts, isOwn, mention: isMention ? mention : undefined };
    });
    return { posts: summaries, olderUpToSeq, unreadable };
  }),
  /** Searches from newest to oldest. `olderUpToSeq` is the `upToSeq` with which to continue, if posts remain. */
  searchPosts: procedure(z.object({ query, upToSeq: seq }), async ({ session }, args) => {
    const match = createMatcher(args.query);
    const result = { hits: [] as Hit[], searched: 0, unreadable: 0, backTo: undefined as number | undefined };
    let { upToSeq } = args;
    for (let pages = 1; ; pages += 1) {
      const page = await readPosts(session, { upToSeq, last: Math.min(PAGE, SEARCH.posts - result.searched) });
      for (const { channel, seq, ts, storedAt, from, text } of page.posts.toReversed()) {
        if (result.hits.length === SEARCH.hits) return { ...result, olderUpToSeq: seq };
        result.searched += 1;
        result.backTo = storedAt;
        const snippet = match(text);
        if (snippet !== undefined)
          result.hits.push({
            to: channel,
            seq,
            at: ts,
            sender: peerLabel(from, session.me.principal.owner, knownNames(session)),
            snippet,
          });
      }
      result.unreadable += page.unreadable;
      upToSeq = page.olderUpToSeq;
      if (upToSeq === undefined || pages === SEARCH.pages || result.searched >= SEARCH.posts)
        return { ...result, olderUpToSeq: upToSeq };
    }
  }),
};

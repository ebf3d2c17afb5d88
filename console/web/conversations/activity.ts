/** Follows the posts and direct messages that the user may read, and which of them are unread. */
import { createContext } from "preact";
import { useContext, useMemo, useRef } from "preact/hooks";
import { type Me, type Result, call } from "../data/api.ts";
import { type Live, refresh, useLive } from "../data/live.ts";
import { useShownReplies } from "../requests/threads.ts";
import { type DirectMessages, type Target, useDirectMessages } from "./messages.ts";
import { useSaved } from "./saved.ts";
import { ALL, type Entry, type Marks, type Unread, countUnread, isCovered, markKey, withMark } from "./unread.ts";

type Posts = Result<"posts">;

export type Activity = {
  readonly posts: Live<Posts>;
  readonly direct: Live<DirectMessages>;
  readonly hasLoaded: Readonly<Record<Target["kind"], boolean>>;
  /** There are posts older than `posts`, and they may be unread. */
  readonly hasUnchecked: boolean;
  readonly checkOlder: () => void;
  readonly unread: readonly Unread[];
  readonly unreadIn: (target: Target) => Unread | undefined;
  readonly markRead: (target: Target, upToSeq?: number) => void;
  readonly markAllRead: () => void;
};

/** How far back a page load looks, and then each request for more. */
const STEP = { posts: 5000, requests: 40 };
/** An open page drops its oldest posts once it has this many more than the user asked for. */
const MAX_EXTRA = 15_000;
const NO_MARKS: Marks = {};

export const ActivityContext = createContext<Activity | undefined>(undefined);
export const useActivity = (): Activity => useContext(ActivityContext) as Activity;

export function useActivitySource(me: Me): Activity {
  const [marks, setMarks] = useSaved("read", NO_MARKS);
  const hasUnchecked = ({ posts: [oldest], olderUpToSeq }: Posts): boolean =>
    olderUpToSeq !== undefined && !(oldest && isCovered(oldest, marks[markKey({ kind: "chat", to: ALL })]));
  const wanted = useRef({ posts: STEP.posts, isPending: false }).current;
  const load = async (previous?: Posts): Promise<Posts> => {
    const last = previous?.posts.at(-1)?.seq;
    let data = await call("posts", { fromSeq: last && last + 1 });
    // After a burst of more than a page, start again from the newest posts.
    if (previous !== undefined && last !== undefined && data.olderUpToSeq === undefined) {
      data = append(previous, data, wanted.posts + MAX_EXTRA);
      if (!wanted.isPending) return data;
    }
    for (let left = STEP.requests; left > 0 && hasUnchecked(data) && data.posts.length < wanted.posts; left -= 1) {
      const older = await call("posts", { upToSeq: data.olderUpToSeq });
      data = { ...older, posts: [...older.posts, ...data.posts], unreadable: older.unreadable + data.unreadable };
    }
    wanted.isPending = false;
    return data;
  };
  const posts = useLive("", load, ["posts"]);
  const direct = useDirectMessages();
  const [shownReplies] = useShownReplies();
  return useMemo(() => {
    const shown = new Set(shownReplies);
    const countable = direct.data?.messages.filter(({ id, isTakenNotice }) => !shown.has(id) && !isTakenNotice) ?? [];
    const entries = [
      ...(posts.data?.posts ?? []).map(({ channel, mention, ...rest }): Entry => ({
        ...rest,
        kind: "chat",
        to: channel,
        note: mention,
      })),
      ...countable.map((note): Entry => ({
        kind: "dm",
        to: note.peer,
        seq: note.seq,
        at: note.at,
        isOwn: note.from === me.id,
        note,
      })),
    ];
    const unread = countUnread(entries, marks);
    const markAll = (from: Marks, kind: Target["kind"]): Marks => withMark(from, entries, { kind, to: ALL }, Infinity);
    return {
      posts,
      direct,
      hasLoaded: { chat: posts.data !== undefined, dm: direct.data?.hasMore === false },
      hasUnchecked: posts.data !== undefined && hasUnchecked(posts.data),
      checkOlder: () => {
        Object.assign(wanted, { posts: (posts.data?.posts.length ?? 0) + STEP.posts, isPending: true });
        refresh();
      },
      unread: [...unread.values()],
      unreadIn: (target) => unread.get(markKey(target)),
      markRead: (target, upToSeq = Infinity) => setMarks(withMark(marks, entries, target, upToSeq)),
      markAllRead: () => setMarks(markAll(markAll(marks, "chat"), "dm")),
    };
  }, [posts, direct, marks, shownReplies]);
}

function append(previous: Posts, { posts: added, ...page }: Posts, max: number): Posts {
  // Unreadable posts after the last readable one are read again, so a sum could count them twice.
  const unreadable = Math.max(previous.unreadable, page.unreadable);
  if (added.length === 0 && unreadable === previous.unreadable) return previous;
  const all = [...previous.posts, ...added];
  return { posts: all.slice(-max), olderUpToSeq: all.at(-max - 1)?.seq ?? previous.olderUpToSeq, unreadable };
}

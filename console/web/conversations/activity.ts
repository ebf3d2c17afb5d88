/** Follows the user's posts, direct messages and threads, and which of them are unread. */
import { createContext } from "preact";
import { useContext, useMemo, useRef } from "preact/hooks";
import type { ReadMark } from "../../../shared/requests/contract/own-state.ts";
import type { DirectMessage } from "../../server/api/conversations.ts";
import type { SentRequest } from "../../server/api/own-state.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { type Live, refresh, useLive } from "../data/live.ts";
import { useMarksFromBrowser, useTextsFromBrowser } from "../migrations/browser-storage.ts";
import { type SentRequests, useRecentRequests, useSentRequests } from "../requests/sent.ts";
import { type Thread, groupThreads } from "../requests/threads.ts";
import { type DirectMessages, type Target, useDirectMessages } from "./messages.ts";
import { type ReadMarks, useReadMarks } from "./read-marks.ts";
import {
  ALL,
  type Entry,
  type Marks,
  RESULT_MS,
  type Unread,
  countUnread,
  isCovered,
  markName,
  marksToAdd,
  threadMarks,
  unreadResults,
} from "./unread.ts";

type Posts = Result<"posts">;

export type Activity = {
  readonly posts: Live<Posts>;
  readonly direct: Live<DirectMessages>;
  readonly sent: Live<SentRequests>;
  readonly marks: ReadMarks;
  /** While `sent` is loading, these are only the newest, and can lack their earlier requests. */
  readonly threads: readonly Thread[] | undefined;
  /** The direct messages that no thread shows. Undefined until that is known. */
  readonly messages: readonly DirectMessage[] | undefined;
  readonly hasLoaded: Readonly<Record<Target["kind"], boolean>>;
  /** There are posts older than `posts`, and they may be unread. */
  readonly hasUnchecked: boolean;
  readonly checkOlder: () => void;
  readonly unread: readonly Unread[];
  readonly unreadIn: (target: Target) => Unread | undefined;
  readonly unreadOf: (thread: Thread) => readonly SentRequest[];
  /** Without `isRead`, it marks the whole conversation. */
  readonly markRead: (target: Target, isRead?: (entry: Entry) => boolean) => void;
  readonly markThreadRead: (thread: Thread) => void;
  readonly markAllRead: () => void;
};

/** How far back a page load looks, and then each request for more. */
const STEP = { posts: 5000, requests: 40 };
/** An open page drops its oldest posts once it has this many more than the user asked for. */
const MAX_EXTRA = 15_000;
const NO_MARKS: Marks = new Map();

export const ActivityContext = createContext<Activity | undefined>(undefined);
export const useActivity = (): Activity => useContext(ActivityContext) as Activity;

export function useActivitySource(me: Me): Activity {
  const marks = useReadMarks();
  const { posts, hasUnchecked, checkOlder } = usePosts(marks.data?.get(markName({ kind: "chat", to: ALL })));
  const direct = useDirectMessages();
  const sent = useSentRequests();
  const { threads, messages } = useThreads(me, sent, direct.data?.messages);
  useMarksFromBrowser(sent.data?.isLoading === false ? threads : undefined);
  return useMemo(() => {
    const entries = marks.data === undefined ? [] : [...postEntries(posts.data), ...directEntries(messages ?? [], me)];
    const known = marks.data ?? NO_MARKS;
    const unread = countUnread(entries, known);
    const unreadOf: Activity["unreadOf"] = (thread) => (marks.data ? unreadResults(thread, marks.data) : []);
    const markRead: Activity["markRead"] = (target, isRead = () => true) =>
      marks.add(marksToAdd(known, entries, target, isRead));
    return {
      posts,
      direct,
      sent,
      marks,
      threads,
      messages,
      hasLoaded: {
        chat: marks.data !== undefined && posts.data !== undefined,
        dm: marks.data !== undefined && messages !== undefined && direct.data?.hasMore === false,
      },
      hasUnchecked,
      checkOlder,
      unread: [...unread.values()],
      unreadIn: (target) => unread.get(markName(target)),
      unreadOf,
      markRead,
      markThreadRead: (thread) => marks.add(threadMarks(thread.id, unreadOf(thread))),
      markAllRead: () => {
        for (const kind of ["chat", "dm"] as const) markRead({ kind, to: ALL });
        marks.add(threadMarks(ALL, threads?.flatMap(unreadOf) ?? []));
      },
    };
  }, [posts, direct, sent, marks, threads, messages]);
}

/** If the requests cannot be read, their replies are shown as direct messages. */
function useThreads(
  me: Me,
  sent: Live<SentRequests>,
  direct: readonly DirectMessage[] | undefined,
): Pick<Activity, "threads" | "messages"> {
  const { data, error } = sent;
  const requests = useTextsFromBrowser(data?.isLoading === false ? data.requests : undefined);
  const grouped = useMemo(() => requests && groupThreads(requests, direct ?? [], me.id), [requests, direct]);
  const recent = useRecentRequests(sent);
  const newest = useMemo(() => recent && groupThreads(recent, [], me.id).threads, [recent]);
  return { threads: grouped?.threads ?? newest, messages: direct && (grouped?.messages ?? (error && direct)) };
}

const postEntries = (data: Posts | undefined): Entry[] =>
  (data?.posts ?? []).map(({ channel, mention, ...rest }) => ({ ...rest, kind: "chat", to: channel, note: mention }));

/** The answer to an expired request returns from its thread, and must not become unread by that. */
const directEntries = (messages: readonly DirectMessage[], me: Me): Entry[] =>
  messages
    .filter(({ requestId, at }) => requestId === undefined || at > Date.now() - RESULT_MS)
    .map((note) => ({ kind: "dm", to: note.peer, seq: note.seq, at: note.at, isOwn: note.from === me.id, note }));

/** It loads no posts from before `allRead`, the mark of all channels. */
function usePosts(allRead: ReadMark | undefined): Pick<Activity, "posts" | "hasUnchecked" | "checkOlder"> {
  // The mark can arrive during a load.
  const latestMark = useRef(allRead);
  latestMark.current = allRead;
  const hasUnchecked = ({ posts: [oldest], olderUpToSeq }: Posts): boolean =>
    olderUpToSeq !== undefined && !(oldest && isCovered(oldest, latestMark.current));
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
  const checkOlder = (): void => {
    Object.assign(wanted, { posts: (posts.data?.posts.length ?? 0) + STEP.posts, isPending: true });
    refresh();
  };
  return { posts, hasUnchecked: posts.data !== undefined && hasUnchecked(posts.data), checkOlder };
}

function append(previous: Posts, { posts: added, ...page }: Posts, max: number): Posts {
  // Unreadable posts after the last readable one are read again, so a sum could count them twice.
  const unreadable = Math.max(previous.unreadable, page.unreadable);
  if (added.length === 0 && unreadable === previous.unreadable) return previous;
  const all = [...previous.posts, ...added];
  return { posts: all.slice(-max), olderUpToSeq: all.at(-max - 1)?.seq ?? previous.olderUpToSeq, unreadable };
}

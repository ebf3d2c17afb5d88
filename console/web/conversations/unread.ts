/** Counts unread messages and results, from the marks of what the user has read. */
import type { ReadMark } from "../../../shared/requests/contract/own-state.ts";
import { mergeRanges } from "../../../shared/requests/read-marks.ts";
import type { SentRequest } from "../../server/api/own-state.ts";
import type { Thread } from "../requests/threads.ts";

type Target = { readonly kind: "chat" | "dm"; readonly to: string };

/** By name. */
export type Marks = ReadonlyMap<string, ReadMark>;

/** A restore can use a sequence again. With the time as well, an old mark does not hide the new message. */
type Position = { readonly seq?: number; readonly at: number };

export type Entry = Target &
  Required<Position> & {
    readonly isOwn: boolean;
    /** Present for a mention or a direct message. */
    readonly note?: { readonly sender: string; readonly text: string } | undefined;
  };

export type Unread = Target & {
  readonly count: number;
  readonly firstSeq: number;
  /** The unread mentions or direct messages, oldest first. */
  readonly addressed: readonly Entry[];
};

/** The page keeps only this many direct messages and requests, the newest. */
export const MAX_DIRECT = 20_000;
export const MAX_REQUESTS = 5000;

/** A result is stored for seven days. A late change of its request, such as a retry, starts that time again. */
export const RESULT_MS = 7 * 86_400_000;
const THREAD_MARK_MS = 3 * RESULT_MS;

/** As `to` or a thread's id, it stands for all conversations of a kind. */
export const ALL = "*";

export const markName = ({ kind, to }: Target): string => `${kind} ${to}`;
const threadMarkName = (id: string): string => `thread ${id}`;

export function isCovered({ seq = 0, at }: Position, mark: ReadMark | undefined): boolean {
  if (mark === undefined || at > mark.at) return false;
  return mark.ranges?.some(({ first, last }) => first <= seq && seq <= last) ?? true;
}

/** The entries of each conversation must be oldest first. The result is by `markName`. */
export function countUnread(entries: readonly Entry[], marks: Marks): Map<string, Unread> {
  const isUnread = (entry: Entry): boolean =>
    !entry.isOwn && [entry.to, ALL].every((to) => !isCovered(entry, marks.get(markName({ kind: entry.kind, to }))));
  const unread = new Map<string, Unread>();
  for (const [key, group] of Map.groupBy(entries.filter(isUnread), markName)) {
    const [{ kind, to, seq }] = group as [Entry];
    unread.set(key, { kind, to, count: group.length, firstSeq: seq, addressed: group.filter(({ note }) => note) });
  }
  return unread;
}

/** Returns the mark for those of a conversation's entries that `isRead` accepts, or none if they are all marked. */
export function marksToAdd(
  marks: Marks,
  entries: readonly Entry[],
  target: Target,
  isRead: (entry: Entry) => boolean,
): ReadMark[] {
  const name = markName(target);
  const all = entries.filter(({ kind, to }) => kind === target.kind && [to, ALL].includes(target.to));
  const isNew = (entry: Entry): boolean => isRead(entry) && !isCovered(entry, marks.get(name));
  // A range starts just after the conversation's previous entry, so that the ranges of neighbours join.
  const added = all.flatMap((entry, index) =>
    isNew(entry) ? { first: (all[index - 1]?.seq ?? -1) + 1, last: entry.seq, at: entry.at } : [],
  );
  if (added.length === 0) return [];
  return [{ name, at: added.reduce((max, { at }) => Math.max(max, at), -Infinity), ranges: mergeRanges(added) }];
}

/** The thread's requests whose results the user has not seen. A cancellation is no result. */
export function unreadResults({ id, requests }: Thread, marks: Marks): SentRequest[] {
  const own = [id, ALL].map((each) => marks.get(threadMarkName(each)));
  return requests.filter(
    ({ status: { state, endedAt: at } }) =>
      at !== undefined && state !== "cancelled" && !own.some((mark) => isCovered({ at }, mark)),
  );
}

/** Returns the mark for these results of a thread, or none if there are none. */
export function threadMarks(id: string, results: readonly SentRequest[]): ReadMark[] {
  if (results.length === 0) return [];
  const at = Math.max(...results.map(({ status }) => status.endedAt ?? 0));
  return [{ name: threadMarkName(id), at, expiresAt: Date.now() + THREAD_MARK_MS }];
}

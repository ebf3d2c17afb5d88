/**
 * 0.9.0 kept threads, read marks and dismissed failures in the browser. The space has the same requests, but not the text
 * of those that a role has answered. So the browser's copy of a text stays until its request expires or is erased.
 */
import { useEffect, useMemo } from "preact/hooks";
import type { Content, SentRequest } from "../../server/api/own-state.ts";
import { useSaved } from "../conversations/saved.ts";
import { MAX_REQUESTS, threadMarks } from "../conversations/unread.ts";
import { call } from "../data/api.ts";
import { refresh, useLive } from "../data/live.ts";
import type { Thread } from "../requests/threads.ts";

type Requests = ReadonlyMap<string, SentRequest>;
type Copy = Omit<Content, "otherParts"> & { readonly id: string };

const NO_COPIES: readonly Copy[] = [];
const NO_IDS: readonly string[] = [];
const NO_MARKS: Readonly<Record<string, { readonly seq: number; readonly at: number }>> = {};

/** Adds the browser's texts to the requests, which must be complete or `undefined`. */
export function useTextsFromBrowser(requests: Requests | undefined): Requests | undefined {
  const [copies, save] = useSaved("requests", NO_COPIES);
  useEffect(() => {
    if (requests === undefined) return;
    const isNeeded = ({ id }: Copy): boolean => {
      const request = requests.get(id);
      return request === undefined ? requests.size >= MAX_REQUESTS : !request.isErased;
    };
    if (!copies.every(isNeeded)) save(copies.filter(isNeeded));
  }, [requests, copies]);
  return useMemo(() => {
    if (requests === undefined || copies.length === 0) return requests;
    const completed = new Map(requests);
    for (const { id, text, files } of copies) {
      const request = requests.get(id);
      if (request?.isErased === false && request.content === undefined)
        completed.set(id, { ...request, content: { text, files, otherParts: [] } });
    }
    return completed;
  }, [requests, copies]);
}

/** Moves the browser's read marks to the space, once the threads are known. */
export function useMarksFromBrowser(threads: readonly Thread[] | undefined): void {
  const [marks, saveMarks] = useSaved("read", NO_MARKS);
  const [shownReplies, saveShownReplies] = useSaved("shown-replies", NO_IDS);
  const move = async (): Promise<void> => {
    if (threads === undefined || (Object.keys(marks).length === 0 && shownReplies.length === 0)) return;
    const shown = new Set<string | undefined>(shownReplies);
    const wasShown = ({ status }: SentRequest): boolean => shown.has(status.replyId);
    const add = [
      ...threads.flatMap(({ id, requests }) => threadMarks(id, requests.filter(wasShown))),
      ...Object.entries(marks).map(([name, { seq, at }]) => ({ name, at, ranges: [{ first: 0, last: seq }] })),
    ];
    await call("readMarks", { add });
    saveMarks(NO_MARKS);
    saveShownReplies(NO_IDS);
    refresh();
  };
  useLive(String(threads === undefined), move, []);
}

/** The keys of the failures that were dismissed in this browser. They can be too many to move. */
export const useDismissedInBrowser = (): readonly string[] => useSaved("dismissed", NO_IDS)[0];

/** Follows the requests that the user has sent, from any browser or program, for as long as the space stores them. */
import type { SentRequest } from "../../server/api/own-state.ts";
import { MAX_REQUESTS } from "../conversations/unread.ts";
import { call } from "../data/api.ts";
import { type Live, useLive } from "../data/live.ts";
import { createStore } from "../data/store.ts";

export type SentRequests = {
  /** By id. The most recently changed comes last. */
  readonly requests: ReadonlyMap<string, SentRequest>;
  readonly cursor: number;
  /** Until the first load is complete. */
  readonly isLoading: boolean;
  readonly hasMore: boolean;
};

/** The id of the request that this page has sent last. The list has it a moment later. */
export const lastSentId = createStore<string | undefined>(undefined);

async function load(previous?: SentRequests, recent?: true): Promise<SentRequests> {
  const { requests: changed, cursor, hasMore } = await call("ownRequests", { cursor: previous?.cursor, recent });
  const isLoading = hasMore && (previous?.isLoading ?? true);
  if (previous !== undefined && changed.length === 0) return { ...previous, cursor, hasMore, isLoading };
  const requests = new Map(previous?.requests);
  for (const request of changed) {
    requests.delete(request.id);
    requests.set(request.id, request);
  }
  return { requests: new Map([...requests].slice(-MAX_REQUESTS)), cursor, hasMore, isLoading };
}

/** A direct message can be the first sign of a new request. */
const TOPICS = ["own-requests", "direct"] as const;
const PAGES = { hasMore: (data: SentRequests | undefined): boolean => data?.hasMore === true };

export const useSentRequests = (): Live<SentRequests> => useLive("", load, TOPICS, PAGES);

/** `all` loads the oldest requests first. Until it is complete, this returns the newest. */
export function useRecentRequests({ data: all }: Live<SentRequests>): SentRequests["requests"] | undefined {
  const isNeeded = all?.isLoading === true;
  const loadRecent = async (previous?: SentRequests) => (isNeeded ? load(previous, true) : undefined);
  const { data } = useLive<SentRequests | undefined>(String(isNeeded), loadRecent, isNeeded ? TOPICS : [], PAGES);
  return data?.isLoading === false ? data.requests : undefined;
}

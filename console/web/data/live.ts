/**
 * Keeps data current. A query loads again when the server reports a change on one of its topics.
 *
 * Invariants
 * 1. A query has at most one request in flight. Each is given the previous result, so a cursor kept in that result
 *    never skips or repeats.
 * 2. Data stays visible through an outage and is reported as stale. It is discarded as soon as access is denied.
 * 3. Only a failed request is repeated on a timer.
 * 4. After `reloadAll`, no result builds on an earlier one.
 */
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Api } from "../../server/api/index.ts";
import type { Topic } from "../../server/stream/topics.ts";
import { type Args, type Failure, type Result, call } from "./api.ts";
import { createStore } from "./store.ts";
import { type StreamListener, setTopics, startStream } from "./stream.ts";

export type { Topic };
export type Live<T> = { readonly data?: T | undefined; readonly error?: Failure | undefined };

export type LiveOptions<T> = {
  /** Whether to load again at once, for the next page. */
  readonly hasMore?: (data: T) => boolean;
  /** Updates the data from a notice's payload. Returns `undefined` if it must be loaded instead. */
  readonly apply?: (data: T, payload: unknown) => T | undefined;
};

type Query = { topics: readonly Topic[]; readonly wake: (payload?: unknown) => void };

const RETRY_MS = 2000;
/** A daemon can briefly reject a user whose credential is being replaced. */
const UNAUTHENTICATED_RETRY_MS = 15_000;
/** The shortest time between loads while the tab is hidden. */
const HIDDEN_MS = 5000;
/** Data is reported as stale once a request has taken this long. */
const SLOW_MS = 8000;
const REFUSALS = ["permission-denied", "unauthenticated", "not-found", "bad-request"];

/** The queries whose data is out of date, with the time when it was last current. A lost stream is listed like one. */
export const staleQueries = createStore<ReadonlyMap<object, { since: number; reason: string }>>(new Map());

const queries = new Set<Query>();
/** Counts the calls of `reloadAll`. */
let generation = 0;
let hasStream = false;
let areTopicsQueued = false;
let lastLineAt = Date.now();

/** Makes every query load again now. */
export function refresh(): void {
  for (const { wake } of queries) wake();
}

/** Makes every query load from the beginning, because stored data has been removed or rewritten. */
export function reloadAll(): void {
  generation += 1;
  refresh();
}
document.addEventListener("visibilitychange", () => document.hidden || refresh());

/** Marks a query as stale, or as current if `since` is omitted. */
function setStale(query: object, since?: number, reason = "the server is slow to answer"): void {
  const next = new Map(staleQueries.get());
  if (since !== undefined) staleQueries.set(next.set(query, { since, reason }));
  else if (next.delete(query)) staleQueries.set(next);
}

const stream: StreamListener = {
  onLine: (line) => {
    lastLineAt = Date.now();
    setStale(stream);
    if (line.topic === undefined) return;
    for (const { topics, wake } of queries) if (topics.includes(line.topic)) wake(line.payload);
  },
  onLost: (reason) => {
    setStale(stream, lastLineAt, reason);
    // This finds out if the login has ended, and keeps the page usable behind a proxy that holds streams back.
    for (const { topics, wake } of queries) if (topics.length > 0) wake();
  },
};

/** Sends the topics once for all the queries that one render has changed. */
function queueTopics(): void {
  if (areTopicsQueued) return;
  areTopicsQueued = true;
  queueMicrotask(() => {
    areTopicsQueued = false;
    const topics = [...queries].flatMap((query) => query.topics);
    if (!hasStream && topics.length > 0) {
      hasStream = true;
      startStream(stream);
    }
    setTopics(topics);
  });
}

type Loader<T> = LiveOptions<T> & { readonly load: (previous?: T) => Promise<T> };

function startQuery<T>(loader: () => Loader<T>, publish: (live: Live<T>) => void): Query & { stop: () => void } {
  let live: Live<T> = {};
  let phase: "idle" | "loading" | "load-again" | "stopped" = "idle";
  let loadedAt: number | undefined;
  /** When the data was last known to be current. */
  let currentAt: number | undefined;
  let timer: number | undefined;
  let loadedIn = generation;
  const reusableData = (): T | undefined => (loadedIn === generation ? live.data : undefined);
  const show = (next: Live<T>): void => {
    if (next.error === undefined) currentAt = loadedAt = Date.now();
    setStale(query, next.error && next.data !== undefined ? currentAt : undefined, next.error?.message);
    if (next.data !== live.data || next.error !== live.error) publish((live = next));
  };
  const schedule = (waitMs: number): void => {
    clearTimeout(timer);
    if (waitMs < Infinity) timer = window.setTimeout(load, waitMs);
  };
  const settle = (next: Live<T>, waitMs: number): void => {
    if (phase === "stopped") return;
    show(next);
    schedule(phase === "load-again" ? Math.min(waitMs, hiddenWaitMs()) : waitMs);
    phase = "idle";
  };
  const hiddenWaitMs = (): number => (document.hidden ? Math.max(0, (loadedAt ?? 0) + HIDDEN_MS - Date.now()) : 0);
  const load = (): void => {
    phase = "loading";
    clearTimeout(timer);
    timer = window.setTimeout(() => setStale(query, currentAt), SLOW_MS);
    const { load: read, hasMore } = loader();
    const startedIn = generation;
    read(reusableData()).then(
      (data) => {
        loadedIn = startedIn;
        settle({ data }, hasMore?.(data) === true ? 0 : Infinity);
      },
      (error: Failure) =>
        REFUSALS.includes(error.code ?? "")
          ? settle({ error }, error.code === "unauthenticated" ? UNAUTHENTICATED_RETRY_MS : Infinity)
          : settle({ data: live.data, error }, document.hidden ? HIDDEN_MS : RETRY_MS),
    );
  };
  const wake = (payload?: unknown): void => {
    if (phase !== "idle") return void (phase = "load-again");
    // Until now, the stream has reported no change.
    if (currentAt !== undefined && live.error === undefined) currentAt = Math.max(currentAt, lastLineAt);
    const previous = reusableData();
    const data = payload === undefined || previous === undefined ? undefined : loader().apply?.(previous, payload);
    if (data !== undefined) show({ data });
    else if (hiddenWaitMs() > 0) schedule(hiddenWaitMs());
    else load();
  };
  const stop = (): void => {
    phase = "stopped";
    clearTimeout(timer);
    queries.delete(query);
    setStale(query);
    queueTopics();
  };
  const query = { topics: [], wake, stop };
  queries.add(query);
  load();
  return query;
}

/**
 * Calls `load` now and whenever one of `topics` changes, and discards the data when `key` changes. Returning `previous`
 * from `load` avoids a new render.
 */
export function useLive<T>(
  key: string,
  load: (previous?: T) => Promise<T>,
  topics: readonly Topic[],
  options?: LiveOptions<NoInfer<T>>,
): Live<T> {
  const latest = useRef({ ...options, load });
  latest.current = { ...options, load };
  // A new slot for each key, so that the previous key's data is never returned.
  const slot = useMemo((): { live: Live<T>; query?: Query } => ({ live: {} }), [key]);
  const [, render] = useState<Live<T>>();
  useLayoutEffect(() => {
    const query = startQuery<T>(
      () => latest.current,
      (live) => render((slot.live = live)),
    );
    slot.query = Object.assign(query, { topics });
    return query.stop;
  }, [slot]);
  useLayoutEffect(() => {
    const { query } = slot;
    if (query === undefined) return;
    // If the server already watches an added topic for another query, it sends no first notice.
    if (topics.some((topic) => !query.topics.includes(topic))) query.wake();
    query.topics = topics;
    queueTopics();
  }, [slot, JSON.stringify(topics)]);
  return slot.live;
}

export function useQuery<Name extends keyof Api>(
  name: Name,
  args: Args<Name>,
  topics: readonly Topic[],
): Live<Result<Name>> {
  const load = async (previous?: Result<Name>): Promise<Result<Name>> => {
    const next = await call(name, args, { topics });
    return previous !== undefined && JSON.stringify(next) === JSON.stringify(previous) ? previous : next;
  };
  return useLive(JSON.stringify([name, args]), load, topics);
}

export type Action = {
  readonly isBusy: boolean;
  readonly error?: Failure;
  readonly run: (work: () => Promise<unknown>) => void;
};

/** Runs one change at a time, and refreshes the page's data after it. */
export function useAction(): Action {
  const [state, setState] = useState<Omit<Action, "run">>({ isBusy: false });
  const run: Action["run"] = (work) => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    void Promise.resolve()
      .then(work)
      .then(
        () => setState({ isBusy: false }),
        (error: Failure) => setState({ isBusy: false, error }),
      )
      .then(refresh);
  };
  return { ...state, run };
}

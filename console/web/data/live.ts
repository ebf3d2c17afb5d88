/**
 * Keeps data current by polling.
 *
 * Invariants
 * 1. A query has at most one request in flight. Each is given the previous result, so a cursor kept in that result
 *    never skips or repeats.
 * 2. Data stays visible through an outage and is reported as stale. It is discarded as soon as access is denied.
 */
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Api } from "../../server/api/index.ts";
import { type Args, type Failure, type Result, call } from "./api.ts";
import { createStore } from "./store.ts";

export type Live<T> = { readonly data?: T | undefined; readonly error?: Failure | undefined };
/** Milliseconds until the next request. `Infinity` waits for `refresh`. */
type Interval<T> = number | ((data: T) => number);

const RETRY_MS = 2000;
const REFUSED_RETRY_MS = 15_000;
/** The shortest interval while the tab is hidden. */
const HIDDEN_MS = 5000;
/** Data is reported as stale once a request has taken this long. */
const SLOW_MS = 8000;
const REFUSALS = ["permission-denied", "unauthenticated", "not-found", "bad-request"];

/** The queries whose data is out of date, with the time of their last result. */
export const staleQueries = createStore<ReadonlyMap<object, { since: number; reason: string }>>(new Map());

/** For each active query, the function that makes it load now. */
const wakers = new Set<() => void>();

/** Makes every query load again now. */
export function refresh(): void {
  for (const wake of wakers) wake();
}
document.addEventListener("visibilitychange", () => document.hidden || refresh());

/** Marks a query as stale, or as current if `since` is omitted. A query is identified by its `wake` function. */
function setStale(query: object, since?: number, reason = "the server is slow to answer"): void {
  const next = new Map(staleQueries.get());
  if (since !== undefined) staleQueries.set(next.set(query, { since, reason }));
  else if (next.delete(query)) staleQueries.set(next);
}

/** Returns a function that stops polling. */
function poll<T>(
  load: (previous?: T) => Promise<T>,
  interval: Interval<T>,
  publish: (live: Live<T>) => void,
): () => void {
  let live: Live<T> = {};
  let phase: "idle" | "loading" | "load-again" | "stopped" = "idle";
  let loadedAt: number | undefined;
  let timer: number | undefined;
  const settle = (next: Live<T>, waitMs: number): void => {
    clearTimeout(timer);
    if (phase === "stopped") return;
    if (next.error === undefined) loadedAt = Date.now();
    setStale(wake, next.error && next.data !== undefined ? loadedAt : undefined, next.error?.message);
    if (next.data !== live.data || next.error !== live.error) publish((live = next));
    const delay = phase === "load-again" ? 0 : Math.max(waitMs, document.hidden ? HIDDEN_MS : 0);
    phase = "idle";
    if (delay < Infinity) timer = window.setTimeout(wake, delay);
  };
  const wake = (): void => {
    if (phase !== "idle") return void (phase = "load-again");
    phase = "loading";
    clearTimeout(timer);
    timer = window.setTimeout(() => setStale(wake, loadedAt), SLOW_MS);
    load(live.data).then(
      (data) => settle({ data }, typeof interval === "number" ? interval : interval(data)),
      (error: Failure) =>
        REFUSALS.includes(error.code ?? "")
          ? settle({ error }, REFUSED_RETRY_MS)
          : settle({ data: live.data, error }, RETRY_MS),
    );
  };
  wakers.add(wake);
  wake();
  return () => {
    phase = "stopped";
    clearTimeout(timer);
    wakers.delete(wake);
    setStale(wake);
  };
}

/** Polls `load`, and discards the data when `key` changes. Returning `previous` from `load` avoids a new render. */
export function useLive<T>(key: string, load: (previous?: T) => Promise<T>, interval: Interval<NoInfer<T>>): Live<T> {
  const latest = useRef(load);
  latest.current = load;
  // A new slot for each key, so that the previous key's data is never returned.
  const slot = useMemo((): { live: Live<T> } => ({ live: {} }), [key]);
  const [, render] = useState<Live<T>>();
  useLayoutEffect(
    () =>
      poll<T>(
        (previous) => latest.current(previous),
        interval,
        (live) => render((slot.live = live)),
      ),
    [slot],
  );
  return slot.live;
}

export function useQuery<Name extends keyof Api>(
  name: Name,
  args: Args<Name>,
  interval: Interval<Result<Name>> = 2000,
): Live<Result<Name>> {
  const load = async (previous?: Result<Name>): Promise<Result<Name>> => {
    const next = await call(name, args);
    return previous !== undefined && JSON.stringify(next) === JSON.stringify(previous) ? previous : next;
  };
  return useLive(JSON.stringify([name, args]), load, interval);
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

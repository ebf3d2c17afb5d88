/** Wakes the calls that wait for runs. One poll for the changes to a caller's runs serves all its calls. */
import { pause, waitAtMost } from "../../../shared/core/async/wait.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { FROM_NOW } from "../../../shared/workflows/contract/changes.ts";
import { chainOf } from "../../../shared/workflows/rows/runs.ts";

const POLL_MS = 1000;
const PAGE_RUNS = 100;

type Watcher = { readonly chain: string; readonly wake: () => void };

export type RunWatch = {
  /** Resolves at once if the run may have changed since the watch began, or since this last resolved. */
  readonly untilChanged: (limitMs: number) => Promise<void>;
  readonly stop: () => void;
};

/** A session is listed while its poll runs. */
const watchersOf = new WeakMap<Session, Set<Watcher>>();

/** Call it before you read the run. An abort of `signal` counts as a change. */
export function watchRun(session: Session, runId: string, signal: AbortSignal): RunWatch {
  let changed = Promise.withResolvers<void>();
  const watcher = { chain: chainOf(runId), wake: (): void => changed.resolve() };
  const watchers = watchersOf.get(session) ?? new Set();
  watchers.add(watcher);
  signal.addEventListener("abort", watcher.wake);
  if (!watchersOf.has(session)) void poll(session, watchers);
  return {
    untilChanged: async (limitMs) => {
      await waitAtMost(changed.promise, limitMs);
      changed = Promise.withResolvers();
    },
    stop: () => {
      watchers.delete(watcher);
      signal.removeEventListener("abort", watcher.wake);
    },
  };
}

async function poll(session: Session, watchers: Set<Watcher>): Promise<void> {
  watchersOf.set(session, watchers);
  let cursor: string | undefined;
  await pause(POLL_MS, undefined);
  while (watchers.size > 0) {
    const args = cursor === undefined ? FROM_NOW : { cursor, limit: PAGE_RUNS };
    // After a failure, each call's own read reports an error that lasts.
    const page = await runsOf(session)
      .list(args)
      .catch(() => undefined);
    const changed = new Set(page?.runs.map(({ runId }) => chainOf(runId)));
    const mayHaveMissedChanges = cursor === undefined || page === undefined;
    for (const { chain, wake } of watchers) if (mayHaveMissedChanges || changed.has(chain)) wake();
    cursor = page?.cursor;
    if (page?.runs.length !== PAGE_RUNS) await pause(POLL_MS, undefined);
  }
  watchersOf.delete(session);
}

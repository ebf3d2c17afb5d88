/**
 * Detects the changes of one topic by comparing readings. It reads when an event suggests a change, and at intervals.
 *
 * Invariants
 * 1. The first reading is reported too, because a page may have loaded its data before that.
 * 2. A failure is a reading like any other, so pages learn when it starts and when it ends.
 * 3. Reports and reads are throttled, but the last change is always reported.
 */
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";

/** Two readings differ if the JSON of their versions does. */
export type Reading = { readonly version: unknown; readonly payload?: unknown };

export type Source = {
  readonly read: () => Reading | Promise<Reading>;
  /** The longest time between reads. */
  readonly everyMs: number | (() => number);
  /** The shortest time between reports without a payload, and between the reads that events cause. */
  readonly gapMs?: number;
  /** Events can arrive before the change is stored, so each is followed by several reads. */
  readonly hasEarlyEvents?: boolean;
};

export type Watcher = {
  /** Call on an event that suggests a change. */
  readonly onEvent: () => void;
  /** Reads now, or as soon as the current read has ended. */
  readonly check: () => void;
};

export type WatcherOptions = {
  readonly report: (payload?: unknown) => void;
  /** A lower bound for `everyMs`. */
  readonly minIntervalMs: () => number;
  readonly signal: AbortSignal;
};

const GAP_MS = 250;
const RECHECK = { firstMs: 5, factor: 4 } as const;
const RETRY_MS = 2000;
const REFUSED_RETRY_MS = 15_000;
const REFUSALS: readonly string[] = ["permission-denied", "not-found", "bad-request"];

export function startWatcher(source: Source, { report, minIntervalMs, signal }: WatcherOptions): Watcher {
  const { everyMs, gapMs = GAP_MS } = source;
  let woken = Promise.withResolvers<void>();
  let recheckMs = Infinity;
  let last: string | undefined;
  const check = (): void => woken.resolve();
  const reportSoon = throttle(report, gapMs, signal);
  const compare = ({ version, payload }: Reading): void => {
    const text = JSON.stringify([version]);
    if (text === last || signal.aborted) return;
    last = text;
    if (payload === undefined) reportSoon();
    else report(payload);
  };
  /** Returns the time until the next read. */
  const readOnce = async (): Promise<number> => {
    const intervalMs = (): number => (typeof everyMs === "number" ? everyMs : everyMs());
    try {
      compare(await source.read());
      return intervalMs();
    } catch (thrown) {
      const { code } = toCotalError(thrown);
      compare({ version: { failed: code } });
      return REFUSALS.includes(code) ? REFUSED_RETRY_MS : RETRY_MS;
    }
  };
  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      woken = Promise.withResolvers();
      const intervalMs = Math.max(await readOnce(), minIntervalMs());
      const waitMs = Math.min(intervalMs, recheckMs);
      recheckMs *= RECHECK.factor;
      await waitAtMost(woken.promise, waitMs);
    }
  };
  signal.addEventListener("abort", check);
  void run();
  const onEvent = (): void => {
    if (source.hasEarlyEvents === true) recheckMs = RECHECK.firstMs;
    check();
  };
  return { onEvent: throttle(onEvent, gapMs, signal), check };
}

/** The first call runs at once. Those within the next `gapMs` run as one call at its end. */
function throttle(run: () => void, gapMs: number, signal: AbortSignal): () => void {
  let state: "idle" | "waiting" | "due" = "idle";
  const call = (): void => {
    if (signal.aborted) return;
    if (state !== "idle") return void (state = "due");
    state = "waiting";
    setTimeout(() => {
      const isDue = state === "due";
      state = "idle";
      if (isDue) call();
    }, gapMs).unref();
    run();
  };
  return call;
}

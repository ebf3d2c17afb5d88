/**
 * Watches an endpoint's records and events through the delivery service (§13.5).
 *
 * A page is requested only when the previous one was consumed, so a slow reader buffers nothing. Once a watch has
 * started, it continues through outages.
 */
import { unlessAborted } from "../../core/async/wait.ts";
import { type RecordChange, WatchAnswer, type WatchedEvent } from "../contract/records.ts";
import { EndpointName } from "../contract/wire/names.ts";
import { LONG_POLL_DEADLINE_MS, retryTransient } from "./transient.ts";
import type { Session } from "../../sdk/session/types.ts";
import type { ReadCommand } from "./builtin-digests.ts";

/** Options of `watchRecords` and `watchEvents`. */
export type WatchOptions = {
  /** Set to false to stop after what is stored now. */
  readonly follow?: boolean | undefined;
  /** Ends the iteration. Closing the session also ends it. */
  readonly signal?: AbortSignal | undefined;
};

type Watcher = Pick<Session, "call" | "closed">;
type Query = { readonly of: "records" | "events"; readonly cursor: number | undefined };

/** How long the first request is retried. */
const START_MS = 10_000;

/**
 * Yields each current record of a kind, then each change. A reader that falls behind gets a record's latest value and
 * skips the ones between. The kind `svc` lists the endpoint's instances.
 * @example for await (const { record } of watchRecords(session, "com.example.deploy", "release")) console.log(record);
 */
export async function* watchRecords(
  session: Watcher,
  endpoint: string,
  kind: string,
  options: WatchOptions & { readonly id?: string | undefined } = {},
): AsyncGenerator<RecordChange, void> {
  const versions = new Map<string, string>();
  const query = { of: "records", endpoint, kind, id: options.id, cursor: 0 } as const;
  for await (const { changes = [] } of pages(session, query, options)) {
    for (const change of changes) {
      const { id, record } = change;
      const version = record && `${record.specRevision} ${record.statusRevision}`;
      // A reread after a failure repeats records. Skip those that have not changed.
      if (version === versions.get(id)) continue;
      if (version === undefined) versions.delete(id);
      else versions.set(id, version);
      yield change;
    }
  }
}

/**
 * Yields an endpoint's events in order: new ones, or those `after` a sequence (0 for all that are stored). `gap` is true
 * if events before this one may have been removed before they were read.
 * @example for await (const { event, data } of watchEvents(session, "com.example.deploy")) console.log(event, data);
 */
export async function* watchEvents(
  session: Watcher,
  endpoint: string,
  options: WatchOptions & { readonly event?: string | undefined; readonly after?: number | undefined } = {},
): AsyncGenerator<WatchedEvent & { readonly gap: boolean }, void> {
  const query = { of: "events", endpoint, event: options.event, cursor: options.after } as const;
  let gap = false;
  for await (const page of pages(session, query, options)) {
    gap ||= page.gap;
    for (const event of page.events ?? []) {
      yield { ...event, gap };
      gap = false;
    }
  }
}

async function* pages(
  { call, closed }: Watcher,
  query: Query,
  { follow = true, signal }: WatchOptions,
): AsyncGenerator<WatchAnswer> {
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  let closedBy: Error | undefined;
  void closed.then((error) => {
    closedBy = error;
    return abort();
  });
  if (signal?.aborted === true) return;
  signal?.addEventListener("abort", abort);
  let { cursor } = query;
  let started = false;
  const request = async (failures: number): Promise<WatchAnswer> => {
    // A crashed broker can reuse sequences, so records are read again from the start after any failure.
    if (failures > 0 && query.of === "records") cursor = 0;
    const args = { ...query, cursor, wait: started && follow && failures === 0 };
    const { data } = await call(EndpointName.Delivery, "watch" satisfies ReadCommand, args, {
      deadlineMs: LONG_POLL_DEADLINE_MS,
    });
    return WatchAnswer.parse(data);
  };
  try {
    while (!stop.signal.aborted) {
      const page = await unlessAborted(
        retryTransient(request, stop.signal, started && follow ? Infinity : START_MS),
        stop.signal,
      );
      if (page === undefined) break;
      started = true;
      ({ cursor } = page);
      yield page;
      if (!follow && !page.more) return;
    }
    if (closedBy !== undefined) throw closedBy;
  } finally {
    signal?.removeEventListener("abort", abort);
  }
}

/** Runs the inbox monitor and the sweep for as long as this process is the primary. */
import type { Subscription } from "@nats-io/transport-node";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { consumerDeletions, jsAck } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { INBOX_PARTS } from "../../../shared/identity/rows/inboxes.ts";
import { inboxOwnerOf } from "../../../shared/messaging/server/inbox-state.ts";
import { InboxMonitor } from "./monitor.ts";
import { type SweepDeps, sweepInboxes } from "./sweep.ts";

export type MonitorOptions = SweepDeps & {
  /** Opens a connection with the `inbox-monitor` profile. */
  readonly connect: () => Promise<Pick<Connection, "nc" | "inboxPrefix" | "close">>;
};

const ROUND_MS = 2000;
/** The interval while every consumer is replicated. */
const QUIET_ROUND_MS = 5000;
const MAX_SWEEP_MS = 60_000;

export function startInboxMonitor(options: MonitorOptions): { readonly stop: () => Promise<void> } {
  const stopping = new AbortController();
  const { signal } = stopping;
  const isAlwaysNeeded = options.store.info?.cluster !== undefined || options.idleSeconds > 0;
  const delay = isAlwaysNeeded ? ROUND_MS : pollInterval(MAX_SWEEP_MS);
  const onError = (cause: unknown): void => options.onEvent({ kind: "failed", cause });
  const ended = repeat({ delay, signal, onError }, async () => {
    if (!isAlwaysNeeded && !(await hasSavedPositions(options))) return;
    const { nc, inboxPrefix, close } = await options.connect();
    // Closing ends the requests to a lost broker, which would delay the election of the next primary.
    const closeNow = (): void => void close();
    signal.addEventListener("abort", closeNow);
    try {
      const onEvent: SweepDeps["onEvent"] = (event) => (signal.aborted ? undefined : options.onEvent(event));
      const deps = { ...options, store: nc, writer: createWriter({ nc }), onEvent };
      await runMonitor(deps, new InboxMonitor({ ...deps, unreadReply: `${inboxPrefix}.unread` }), signal);
    } finally {
      signal.removeEventListener("abort", closeNow);
      await close();
    }
  });
  return {
    stop: async () => {
      stopping.abort();
      await ended;
    },
  };
}

async function hasSavedPositions(deps: SweepDeps): Promise<boolean> {
  const { rows } = await bucketOf(deps, "records").page({ filter: recordFilter("inboxpos"), limit: 1, via: "leader" });
  return rows.length > 0;
}

/** Resolves when the signal aborts or the connection closes. */
async function runMonitor(deps: SweepDeps, monitor: InboxMonitor, signal: AbortSignal): Promise<void> {
  const onError = (cause: unknown): void => deps.onEvent({ kind: "failed", cause });
  const sweepMs = pollInterval(Math.min(MAX_SWEEP_MS, deps.idleSeconds === 0 ? Infinity : deps.idleSeconds * 500));
  let sweeping: Promise<void> | undefined;
  let sweepAt = 0;
  let acks: Subscription[] = [];
  let delayMs = ROUND_MS;

  watchConsumers(deps, monitor, consumerDeletions);
  await repeat({ delay: () => delayMs, signal, onError }, async () => {
    if (deps.store.isClosed()) return "done";
    delayMs = ROUND_MS;
    const wasAllSingle = monitor.isAllSingle;
    await monitor.refresh();
    if (monitor.isAllSingle !== wasAllSingle) {
      // Otherwise no consumer with one replica has a reader, except those that are checked in every round anyway.
      for (const subscription of acks) subscription.unsubscribe();
      acks = monitor.isAllSingle ? watchConsumers(deps, monitor, jsAck.stream) : [];
      sweepAt = 0;
    }
    if (sweeping === undefined && performance.now() >= sweepAt) {
      sweepAt = performance.now() + sweepMs;
      sweeping = sweepInboxes(deps, monitor, signal)
        .catch(onError)
        .finally(() => (sweeping = undefined));
    }
    if (!monitor.hasWork()) delayMs = Math.min(QUIET_ROUND_MS, sweepMs);
    else if (await monitor.round(signal)) delayMs = 0;
    return undefined;
  });
  await sweeping;
}

/** `patternOf` returns a subject whose wildcard stands where the consumer's name begins. */
function watchConsumers(deps: SweepDeps, monitor: InboxMonitor, patternOf: (stream: string) => string): Subscription[] {
  return INBOX_PARTS.map((part) => {
    const pattern = patternOf(spaceNames(deps.space)[part]);
    const nameIndex = pattern.split(".").length - 1;
    return deps.store.subscribe(pattern, {
      callback: (error, message) => {
        if (error !== null) return deps.onEvent({ kind: "failed", cause: error });
        const owner = inboxOwnerOf(message.subject.split(".")[nameIndex] ?? "");
        if (owner !== undefined) monitor.noticeChange(owner, part);
      },
    });
  });
}

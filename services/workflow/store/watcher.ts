/**
 * Waits for a time or for a stored message, on the host's one store connection.
 *
 * Invariant: only a leader read ends a wait for a message. A subscription only triggers that read early. If the
 * subscription misses a message, the next poll finds it.
 */
import { EventEmitter } from "node:events";
import type { NatsConnection, Subscription } from "@nats-io/transport-node";
import pLimit from "p-limit";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { type StoredEntry, leaderNext } from "../../../shared/core/broker/storage/leader.ts";
import { type CotalMessage, readDelivery } from "../../../shared/messaging/contract/message.ts";
import type { Wake, Watch } from "../../../shared/workflows/rows/runs.ts";

/** A subscriber can see a message before it is stored, so reads are repeated at growing intervals. */
const FIRST_POLL_MS = 2;
const POLL_GROWTH = 6;
const SLOWEST_POLL_MS = pollInterval(30_000);
/** A read fails while the stream elects a leader, and may then have missed the message that prompted it. */
const FAILED_READ_MS = 2000;
/** Long timers are rearmed, because they do not advance while the machine is suspended. */
const MAX_TIMER_MS = 60_000;
const CONCURRENT_READS = 32;
/** How many leading subject tokens the literal filters of one shared subscription have in common, at most. */
const SHARED_TOKENS = 4;

type Stop = () => void;

export type Watcher = {
  /**
   * Calls `onWake` once, asynchronously, when the time `wake.at` arrives or one of `wake.watches` finds a message.
   * The returned function cancels the wait.
   */
  readonly when: (wake: Wake, onWake: () => void) => Stop;
  /** Like `when`, but returns a promise, which also resolves if the signal aborts. */
  readonly until: (wake: Wake, signal: AbortSignal) => Promise<void>;
};

export function createWatcher(nc: NatsConnection, now: () => number): Watcher {
  const { listen } = createListeners(nc);
  const limit = pLimit(CONCURRENT_READS);

  const onMessage = (watch: Watch, onFound: () => void): Stop => {
    const position = { ...watch };
    let delayMs = FIRST_POLL_MS * POLL_GROWTH ** 2;
    let timer: NodeJS.Timeout | undefined;
    let state: "idle" | "reading" | "stopped" = "idle";
    const poll = async (): Promise<void> => {
      if (state !== "idle") return;
      state = "reading";
      clearTimeout(timer);
      const found = await limit(nextMatch, nc, position).catch(() => {
        delayMs = Math.min(delayMs, FAILED_READ_MS);
        return undefined;
      });
      if (state !== "reading") return;
      if (found !== undefined) return onFound();
      state = "idle";
      timer = setTimeout(() => void poll(), delayMs);
      delayMs = Math.min(delayMs * POLL_GROWTH, SLOWEST_POLL_MS);
    };
    const unlisten = listen(watch.filter, () => {
      delayMs = FIRST_POLL_MS;
      void poll();
    });
    void poll();
    return () => {
      state = "stopped";
      clearTimeout(timer);
      unlisten();
    };
  };

  const when: Watcher["when"] = ({ at, watches = [] }, onWake) => {
    const stop = (): void => stops.splice(0).forEach((each) => each());
    const wake = (): void => {
      stop();
      onWake();
    };
    const stops: Stop[] = watches.map((watch) => onMessage(watch, wake));
    if (at !== undefined) stops.push(onTime(at, now, wake));
    return stop;
  };

  return {
    when,
    until: (wake, signal) =>
      new Promise((resolve) => {
        if (signal.aborted) return resolve();
        const end = (): void => {
          stop();
          signal.removeEventListener("abort", end);
          resolve();
        };
        const stop = when(wake, end);
        signal.addEventListener("abort", end);
      }),
  };
}

/** Subscriptions are limited per connection, so literal subjects with the same first tokens share one. */
function createListeners(nc: NatsConnection) {
  // Each event is named after a filter, and tells that filter's waits to read now.
  const prompts = new EventEmitter().setMaxListeners(0);
  const subscriptions = new Map<string, { readonly subscription: Subscription; users: number }>();
  const promptAfterReconnects = async (): Promise<void> => {
    for await (const { type } of nc.status()) {
      if (type === "reconnect") for (const filter of prompts.eventNames()) prompts.emit(filter);
    }
  };
  void promptAfterReconnects();
  return {
    listen: (filter: string, prompt: () => void): Stop => {
      if (nc.isClosed() || nc.isDraining()) return () => undefined;
      const isLiteral = !/[*>]/.test(filter);
      const subject = isLiteral ? `${filter.split(".").slice(0, -1).slice(0, SHARED_TOKENS).join(".")}.>` : filter;
      const shared = subscriptions.get(subject) ?? {
        users: 0,
        subscription: nc.subscribe(subject, {
          callback: (error, message) => {
            if (error === null) prompts.emit(isLiteral ? message.subject : filter);
          },
        }),
      };
      subscriptions.set(subject, shared);
      shared.users += 1;
      prompts.on(filter, prompt);
      return () => {
        prompts.off(filter, prompt);
        shared.users -= 1;
        if (shared.users > 0) return;
        shared.subscription.unsubscribe();
        subscriptions.delete(subject);
      };
    },
  };
}

function onTime(at: number, now: () => number, onDue: () => void): Stop {
  const arm = (): NodeJS.Timeout => setTimeout(check, Math.max(0, Math.min(at - now(), MAX_TIMER_MS)));
  const check = (): void => {
    if (now() >= at) onDue();
    else timer = arm();
  };
  let timer = arm();
  return () => clearTimeout(timer);
}

/** Returns the first message that a watch selects. Advances `watch.after` past those that it does not. */
export async function nextMatch(nc: NatsConnection, watch: Watch): Promise<StoredEntry | undefined> {
  for (;;) {
    const entry = await leaderNext(nc, watch.stream, watch.filter, watch.after + 1);
    if (entry === undefined || watch.post === undefined || isMatchingPost(entry, watch.post)) return entry;
    watch.after = entry.seq;
  }
}

function isMatchingPost({ subject, data }: StoredEntry, { from, contains = "" }: NonNullable<Watch["post"]>): boolean {
  const read = readDelivery(subject, data);
  if (!read.ok || (from !== undefined && read.delivery.from !== from)) return false;
  return textOf(read.delivery.message).includes(contains);
}

export const textOf = ({ parts }: CotalMessage): string =>
  parts.flatMap((part) => (part.kind === "text" ? [part.text] : [])).join("\n");

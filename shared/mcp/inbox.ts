/**
 * Reads a session's inbox in batches for the `cotal_inbox` tool. Each message is queued as one or more JSON lines.
 *
 * Invariants
 * 1. A message is acknowledged only after the MCP response with its last line has been written.
 * 2. An undelivered batch returns to the front of the local queue, except for its role requests, which are NAKed.
 * 3. Role requests are fetched only while the agent polls, so a busy agent does not keep them from others in its role.
 * 4. The inbox is reported empty only if the broker has confirmed it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import pLimit from "p-limit";
import type { InboxItem } from "../messaging/client/inbox/item.ts";
import { connectionOf } from "../sdk/session/connection-of.ts";
import type { Session, Waiting } from "../sdk/session/types.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../core/contract/errors.ts";
import { isMentioned } from "../core/contract/agent-names.ts";
import { countFitting, messageLines } from "./format.ts";

export type Batch = {
  readonly lines: readonly string[];
  /** Whether more messages are known to be waiting. */
  readonly more: boolean;
  /**
   * Acknowledges the batch if `delivered`, or requeues it. Called again with `false` if the MCP client cancels the
   * tool call after its response was written.
   */
  readonly settle: (delivered: boolean) => void;
};

export type BatchInbox = {
  /** Returns at most `limit` lines. If there are none yet, waits `waitMs` for a message. */
  readonly read: (limit: number, waitMs: number, signal: AbortSignal) => Promise<Batch>;
  /** Number of unread messages held in this process. */
  readonly buffered: () => number;
  /** Returns unread messages to the broker. Call it before draining the session. */
  readonly release: () => void;
};

export type SessionInbox = BatchInbox & {
  /** The unread messages held in this process. None while an inbox call is waiting, because that call returns them. */
  readonly held: () => readonly Waiting[];
};

/** One line of a message. `last` marks the message's final line. */
type Entry = { readonly item: InboxItem; readonly line: string; readonly last: boolean };

const MAX_QUEUED_LINES = 5000;
/** Messages that arrive within one tick are returned together. */
const TICK_MS = 50;
/** Extra time for the broker to confirm that the inbox is empty. */
const CONFIRM_MS = 4000;
/** A cluster that has lost a broker must first elect new leaders. */
const CLUSTER_CONFIRM_MS = 30_000;
/** MCP clients commonly give up on a tool call after a minute. */
const MAX_READ_MS = 55_000;
const PROBE_RETRY_MS = 500;

export function createBatchInbox(session: Session, isOnline: () => boolean): SessionInbox {
  const confirmMs = connectionOf(session).info?.cluster === undefined ? CONFIRM_MS : CLUSTER_CONFIRM_MS;
  const exclusive = pLimit(1);
  let queue: Entry[] = [];
  /** Role requests that this agent has taken, and has neither acknowledged nor returned. */
  const requests = new Set<InboxItem>();
  let activeCalls = 0;

  /** Role requests come first, then direct messages, posts that mention this agent, and other posts. */
  const priority = ({ item }: Entry): number => {
    if (item.kind !== "chat") return item.kind === "ask" ? 0 : 1;
    return isMentioned(item.mentions, session.me.name) ? 2 : 3;
  };
  const enqueue = (item: InboxItem): void => {
    if (item.kind === "ask") requests.add(item);
    const lines = [...messageLines(item, session.me.principal.owner)];
    queue.push(...lines.map((line, index) => ({ item, line, last: index === lines.length - 1 })));
  };
  const pauseRoleIfIdle = (): void => {
    if (activeCalls === 0 && requests.size === 0) void session.pauseRole();
  };
  const isConfirmedEmpty = (): boolean => {
    const { dm, durable, role } = session.inboxState();
    // `durable` is the consumer of copies of posts, which an open space does not have.
    const states = [dm, session.me.mode === "open" ? "ok" : durable, session.me.role === undefined ? "ok" : role];
    return isOnline() && states.every((state) => state === "ok") && session.waiting().length === 0;
  };

  /** Moves messages from the session to the queue until there are some, or the deadline passes. */
  const fill = async (deadline: number, signal: AbortSignal): Promise<void> => {
    if (signal.aborted || queue.length >= MAX_QUEUED_LINES) return;
    await session.listen();
    const inbox = session.inbox({ autoAck: false });
    let failure: CotalError | undefined;
    const receive = async (): Promise<void> => {
      for await (const item of inbox) {
        enqueue(item);
        if (queue.length >= MAX_QUEUED_LINES) return;
      }
    };
    const receiving = receive().catch((thrown: unknown) => void (failure = toCotalError(thrown)));
    const giveUpAt = Math.min(Math.max(deadline, performance.now()) + confirmMs, performance.now() + MAX_READ_MS);
    // A stalled connection still looks open, so report an empty inbox only after a request has succeeded.
    let probe: Promise<unknown> | undefined;
    let reachable = false;
    const markReachable = (): void => void (reachable = true);
    const allowAnotherProbe = async (): Promise<void> => {
      await sleep(PROBE_RETRY_MS);
      probe = undefined;
    };
    for (;;) {
      await sleep(TICK_MS);
      const now = performance.now();
      if (queue.length > 0 || signal.aborted || (reachable && isConfirmedEmpty())) break;
      if (now >= deadline) probe ??= session.space().then(markReachable, allowAnotherProbe);
      if (now >= giveUpAt) failure ??= inboxUnavailable();
      if (failure !== undefined) break;
    }
    await inbox.return?.();
    await receiving;
    if (failure !== undefined && queue.length === 0) throw failure;
  };

  const held = (): Waiting[] => [...queue.filter(({ last }) => last).map(({ item }) => item), ...session.waiting()];
  const acknowledge = (entries: readonly Entry[]): void => {
    for (const { item } of entries.filter(({ last }) => last)) {
      item.ack();
      requests.delete(item);
    }
  };
  const requeue = (entries: readonly Entry[]): void => {
    queue.unshift(...entries);
    for (const { item } of entries) {
      if (!requests.delete(item)) continue;
      item.nak(0);
      queue = queue.filter((entry) => entry.item !== item);
    }
  };
  const takeBatch = (limit: number): Batch => {
    queue.sort((a, b) => priority(a) - priority(b));
    const entries = queue.splice(0, countFitting(queue.slice(0, limit).map(({ line }) => line)));
    return {
      lines: entries.map(({ line }) => line),
      more: queue.length > 0 || session.waiting().length > 0,
      settle: (delivered) => {
        if (delivered) acknowledge(entries);
        else requeue(entries);
        pauseRoleIfIdle();
      },
    };
  };

  return {
    read: async (limit, waitMs, signal) => {
      const deadline = performance.now() + waitMs;
      activeCalls += 1;
      try {
        return await exclusive(async () => {
          await fill(deadline, signal);
          return takeBatch(limit);
        });
      } finally {
        activeCalls -= 1;
        pauseRoleIfIdle();
      }
    },
    buffered: () => held().length,
    held: () => (activeCalls > 0 ? [] : held()),
    release: () => {
      for (const { item } of queue.splice(0)) item.nak(0);
    },
  };
}

function inboxUnavailable(): CotalError {
  return new CotalError(ErrorCode.Unavailable, "cannot check for messages: the broker or a service is not responding", {
    outcome: Outcome.NotExecuted,
    next: "try again; if it keeps failing, run cotal doctor",
  });
}

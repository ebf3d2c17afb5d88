/**
 * Sends a notice, as a direct message, to the sender of a role request when a holder takes it (§8.1). Pending notices
 * are stored in `owed` in the request's KV row.
 *
 * Invariants
 * 1. A notice is removed from its row only after it is published. After a crash in between, the next publisher finds
 *    the notice in the stream, even much later, and does not repeat it (`notice-writer.ts`).
 * 2. Queued work on one row never overlaps in a process. The sweep (which calls `settle` directly) or another process
 *    may publish the same notice concurrently, with identical id and bytes.
 * 3. Failures are retried with backoff. Rows that do not fit in the in-memory queue are left to `sweep.ts`.
 */
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { type Principal, dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { parseAnycastKey } from "../../../shared/messaging/contract/anycast.ts";
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import type { Notice } from "./notice-writer.ts";
import type { AnycastRow, PendingNotice } from "./row.ts";
import type { AnycastStore, FoundRow } from "./store.ts";

export type NoticesDeps = {
  readonly store: Pick<AnycastStore, "row" | "cas" | "publish">;
  readonly space: string;
  readonly me: Principal;
  readonly onPublished: () => void;
  /** The notice stays pending and will be retried. */
  readonly onFailed: (cause: unknown) => void;
};

export type Notices = {
  /** Queues a row that may have pending notices. `written` is that row, if the caller has just stored it. */
  readonly enqueue: (key: string, written?: FoundRow) => void;
  /** Publishes the row's pending notices immediately. */
  readonly settle: (key: string) => Promise<void>;
  /** Discards the queue and waits for running work. */
  readonly stop: () => Promise<void>;
};

const CONCURRENCY = 32;
const MAX_WAITING = 10_000;
const MAX_ATTEMPTS = 5;
const BACKOFF = { baseMs: 250, capMs: 4000 };

export function createNotices(deps: NoticesDeps): Notices {
  const { store, onFailed, onPublished } = deps;
  const waiting = new Map<string, FoundRow | undefined>();
  const running = new Map<string, Promise<void>>();
  const stopping = new AbortController();

  const settle = async (key: string, written?: FoundRow): Promise<void> => {
    for (let found = written ?? (await store.row(key)); ; found = await store.row(key)) {
      const row = found?.row;
      const [first] = row?.owed ?? [];
      if (found === undefined || row === undefined || first === undefined) return;
      for (const notice of row.owed) {
        await store.publish(buildNotice(deps, key, row, notice));
        onPublished();
      }
      // After a conflict the row is read again. Publishing is idempotent.
      if ((await unlessConflict(store.cas(key, { ...row, owed: [] }, found.revision))) !== undefined) return;
    }
  };

  const publishWithRetries = async (key: string, written: FoundRow | undefined): Promise<void> => {
    for (let attempt = 0; attempt < MAX_ATTEMPTS && !stopping.signal.aborted; attempt += 1) {
      try {
        return await settle(key, attempt === 0 ? written : undefined);
      } catch (cause) {
        onFailed(cause);
        await pause(backoffDelay(BACKOFF, attempt), stopping.signal);
      }
    }
  };

  const startWaiting = (): void => {
    for (const [key, written] of waiting) {
      if (running.size >= CONCURRENCY) return;
      if (running.has(key)) continue;
      waiting.delete(key);
      const task = publishWithRetries(key, written).finally(() => {
        running.delete(key);
        startWaiting();
      });
      running.set(key, task);
    }
  };

  return {
    settle,
    enqueue: (key, written) => {
      if (stopping.signal.aborted || waiting.size >= MAX_WAITING) return;
      waiting.set(key, written);
      startWaiting();
    },
    stop: async () => {
      waiting.clear();
      stopping.abort();
      await Promise.all(running.values());
    },
  };
}

/** The subject for notices to a sender. Only the delivery service can publish on it. */
export function noticeSubject({ space, me }: Pick<NoticesDeps, "space" | "me">, sender: string): string {
  const to = parseDotForm(sender);
  if (to === undefined) throw new TypeError("the sender is not a valid principal");
  return spaceSubjects(space).inst(to, me);
}

/** Builds the direct message. Duplicates are found by comparing bytes, so every version must build the same ones. */
function buildNotice(
  { space, me }: Pick<NoticesDeps, "space" | "me">,
  key: string,
  row: AnycastRow,
  { rev, at, event, taker, previous, after }: PendingNotice,
): Notice {
  const parsedKey = parseAnycastKey(key);
  if (parsedKey === undefined) throw new TypeError(`cannot build a notice for row ${key}`);
  const { seq } = parsedKey;
  const id = `anycast.${parsedKey.epoch}.${seq}.${rev}`;
  const { role } = row;
  const cotalAnycastNotice = { seq, role, event, taker, ...(previous === undefined ? {} : { previous }) };
  const message: CotalMessage = {
    id,
    ts: at,
    space,
    from: { id: dotForm(me), name: me.actor },
    to: row.sender,
    parts: [
      { kind: "text", text: NOTICE_TEXT[event](role, taker.name, previous?.name ?? "another holder") },
      { kind: "data", data: { cotalAnycastNotice } },
    ],
  };
  const data = encodeJson(message);
  return { subject: noticeSubject({ space, me }, row.sender), id, data, after };
}

const NOTICE_TEXT: Readonly<Record<PendingNotice["event"], (role: string, taker: string, previous: string) => string>> =
  {
    taken: (role, taker) => `${taker} has taken your request to ${role}`,
    redelivered: (role, taker, previous) =>
      `your request to ${role} was handed out again: ${taker} has taken it, after ${previous}`,
  };

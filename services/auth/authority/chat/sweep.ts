/**
 * Periodically retires chat sessions that are expired, partly opened or partly retired, and compacts them to tombstones
 * a day after expiry (§10). A retired session goes from `fenced` (unusable) to `settled` (cleaned up) to `compacted`.
 *
 * A scan visits each session's holder row in order of last change, starting at the oldest that is not yet compacted.
 *
 * Invariants
 * 1. Each timer tick (a pass) advances the scan by one page, using at most `MAX_READS` broker requests.
 * 2. At most `MAX_CHAT_RETIREMENTS` retirements run at once. A pass does not wait for them.
 * 3. A partly opened session may only be slow, so it is marked retired by compare-and-set. If it has made progress
 *    since its row was read, that write fails and the session survives.
 */
import { pollInterval } from "../../../../shared/core/async/timings.ts";
import { isConflict } from "../../../../shared/core/broker/errors.ts";
import type { Row } from "../../../../shared/identity/server/store.ts";
import { ChatHolderRow, chatKey } from "../../../../shared/identity/rows/chat-sessions.ts";
import type { ChatDeps } from "./dependencies.ts";
import { compactChat, fence, settleFenced } from "./retire.ts";

export const MAX_READS = 256;
export const MAX_CHAT_RETIREMENTS = 4;
/** How long a partly opened session may go without progress before it is retired. */
export const CHAT_OPEN_TIMEOUT_MS = 60_000;
export const COMPACT_AFTER_MS = 24 * 3600 * 1000;
const PASS_MS = pollInterval(15_000);

/** Events contain no secrets. */
export type SweepEvent =
  | { readonly kind: "settled" | "compacted"; readonly actor: string }
  /** The retirement is unfinished, for the reason in `remains`. A later scan resumes it. */
  | { readonly kind: "waiting"; readonly actor: string; readonly remains: string }
  /** Another writer changed the row first. This is not an error. */
  | { readonly kind: "moved"; readonly actor: string }
  | { readonly kind: "failed"; readonly actor: string; readonly cause: unknown }
  | { readonly kind: "unreadable"; readonly key: string }
  | { readonly kind: "pass-failed"; readonly cause: unknown };

export type ChatSweep = {
  /** Scans one page. Resolves when the reads are done. */
  readonly pass: () => Promise<void>;
  /** Resolves when no retirement is running. */
  readonly idle: () => Promise<void>;
};

/** `end`: start or resume the session's retirement. `later`: nothing is due yet. `never`: it is already compacted. */
type SweepAction = "end" | "compact" | "later" | "never";

export function sweepActionFor(row: ChatHolderRow, nowMs: number): SweepAction {
  if (row.state !== "retired") {
    if (row.exp * 1000 <= nowMs) return "end";
    return row.state !== "active" && row.at + CHAT_OPEN_TIMEOUT_MS <= nowMs ? "end" : "later";
  }
  if (row.end === "fenced") return "end";
  if (row.end === "compacted") return "never";
  return row.exp * 1000 + COMPACT_AFTER_MS <= nowMs ? "compact" : "later";
}

export function createChatSweep(deps: ChatDeps, onEvent: (event: SweepEvent) => void): ChatSweep {
  const running = new Map<string, Promise<void>>();
  /** Stream sequences: where the next page starts, and where the next scan will start. */
  let cursor = 1;
  let nextScanStart: number | undefined;

  const start = (key: string, holder: Row<ChatHolderRow>, action: "end" | "compact"): void => {
    const task = run(deps, holder, action)
      .then(onEvent, (cause: unknown) => onEvent(failureEvent(holder.value, cause)))
      .finally(() => running.delete(key));
    running.set(key, task);
  };

  // Starts the work that a row is due for. Returns false if the concurrency limit prevents that.
  const visit = ({ key, seq, value }: { key: string; seq: number; value: unknown }): boolean => {
    const row = ChatHolderRow.safeParse(value).data;
    const action = row === undefined || chatKey.holder(row) !== key ? undefined : sweepActionFor(row, deps.now());
    if (row === undefined || action === undefined) {
      onEvent({ kind: "unreadable", key });
      return true;
    }
    if (action !== "never") nextScanStart ??= seq;
    if (action === "later" || action === "never" || running.has(key)) return true;
    if (running.size >= MAX_CHAT_RETIREMENTS) return false;
    start(key, { value: row, revision: seq }, action);
    return true;
  };

  const pass = async (): Promise<void> => {
    // Reserve one read for detecting the end of the bucket.
    const page = await deps.holderPage(cursor, MAX_READS - 1);
    for (const row of page.rows) {
      if (visit(row)) {
        cursor = row.seq + 1;
        continue;
      }
      // At the concurrency limit. The next pass starts with this row.
      cursor = row.seq;
      return;
    }
    if (page.cursor !== undefined) return;
    cursor = nextScanStart ?? cursor;
    nextScanStart = undefined;
  };

  return {
    pass: () => pass().catch((cause: unknown) => onEvent({ kind: "pass-failed", cause })),
    idle: async () => {
      while (running.size > 0) await Promise.all(running.values());
    },
  };
}

async function run(deps: ChatDeps, holder: Row<ChatHolderRow>, action: "end" | "compact"): Promise<SweepEvent> {
  const { actor } = holder.value;
  if (action === "compact") {
    await compactChat(deps, holder);
    return { kind: "compacted", actor };
  }
  const { remains } = await settleFenced(deps, await fence(deps, holder));
  return remains === undefined ? { kind: "settled", actor } : { kind: "waiting", actor, remains };
}

function failureEvent({ actor }: ChatHolderRow, cause: unknown): SweepEvent {
  const moved = isConflict(cause);
  return moved ? { kind: "moved", actor } : { kind: "failed", actor, cause };
}

/** Runs passes `everyMs` apart. `stop` waits for all running work. */
export function startChatSweep(sweep: ChatSweep, everyMs = PASS_MS): { readonly stop: () => Promise<void> } {
  let stopped = false;
  let timer: NodeJS.Timeout | undefined;
  let currentPass = Promise.resolve();
  const schedule = (): void => {
    timer = setTimeout(() => {
      currentPass = sweep.pass().then(() => {
        if (!stopped) schedule();
      });
    }, everyMs);
  };
  schedule();
  return {
    stop: async () => {
      stopped = true;
      clearTimeout(timer);
      await currentPass;
      await sweep.idle();
    },
  };
}

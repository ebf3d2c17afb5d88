/** Detects new direct messages. It only reads their history, so it takes nothing from the user's inbox. */
import pLimit from "p-limit";
import { repeat } from "../../../shared/core/async/retry.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { DIRECT_WATCH } from "../../../shared/messaging/contract/direct-watch.ts";
import { READS_CLUSTER } from "../../../shared/spaces/contract/reads.ts";
import { CONVERSATIONS } from "../api/conversations.ts";
import type { SourceContext } from "./context.ts";
import type { Reading, Source } from "./watcher.ts";

type Page = Awaited<ReturnType<typeof CONVERSATIONS.directMessages>>;
/** The result of `directMessages` for `fromSeq`. */
export type NewDirectMessages = { readonly fromSeq: number; readonly page: Page };

const GAP_MS = 50;
/** The interval of reads while waiting fails, or no slot is free for it. */
const POLL_MS = 500;
/** Each wait uses one of the delivery service's 128 slots for watches, which other clients also need. */
const waits = pLimit(32);

export function directSource({ login, onEvent, signal }: SourceContext): Source {
  /** Returns the last sequence of all direct messages. With `after`, it first waits for one to the user. */
  const watch = async (after?: number): Promise<number | undefined> => {
    const args = { ...DIRECT_WATCH, wait: true, ...(after !== undefined && { cursor: after }) };
    return (await callBuiltin(login.session.call, READS_CLUSTER, "watch", args).catch(() => undefined))?.cursor;
  };
  let cursor: number | undefined;
  // The service answers at least every 5 seconds, so the reads also find what the user has sent from elsewhere.
  void repeat({ delay: () => (cursor === undefined ? POLL_MS : GAP_MS), signal }, async () => {
    const hasSlot = waits.activeCount + waits.pendingCount < waits.concurrency;
    cursor = hasSlot ? await waits(watch, cursor) : undefined;
    onEvent();
  });

  let nextSeq: number | undefined;
  const read = async (): Promise<Reading> => {
    nextSeq ??= ((await watch()) ?? 0) + 1;
    let payload: NewDirectMessages;
    do {
      payload = { fromSeq: nextSeq, page: await CONVERSATIONS.directMessages(login, { fromSeq: nextSeq }) };
      ({ nextSeq } = payload.page);
    } while (payload.page.hasMore && !signal.aborted);
    return { version: nextSeq, payload: payload.page.messages.length > 0 ? payload : undefined };
  };
  return { read, everyMs: 10_000, gapMs: GAP_MS };
}

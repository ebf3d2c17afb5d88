/**
 * Removes the entries of conversations when they are as old as a thread's retention, or as the age limit of direct messages.
 * The stream has no age limit of its own, which a restore would start again. Every instance may sweep at the same time.
 */
import { apiRequest } from "../../../../shared/core/broker/api.ts";
import { leaderNext } from "../../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../../shared/core/broker/streams/ensure.ts";
import { historyLimits } from "../../../../shared/core/broker/streams/limits.ts";
import { jsApi } from "../../../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import { sweepIntervalMs, sweepUntilStopped } from "../../../../shared/daemon/retention.ts";
import { EntryRow } from "../../../../shared/requests/conversation-rows.ts";
import { THREAD_TTL_SECONDS } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";

export function expireConversations(context: RequestContext, signal: AbortSignal): void {
  const { store, space, conversations, telemetry } = context;
  const retentionSeconds = async (): Promise<number> => {
    const { maxAgeSeconds } = await historyLimits(store, spaceNames(space).dm);
    return Math.min(maxAgeSeconds ?? Infinity, THREAD_TTL_SECONDS);
  };
  // What would be too old before the next sweep goes now.
  const sweep = async (retentionMs: number): Promise<void> => {
    await removeBefore(context, Date.now() - retentionMs + sweepIntervalMs(retentionMs));
    // This updates the metric.
    await conversations.usage();
  };
  void sweepUntilStopped({ retentionSeconds, sweep, onFault: telemetry.onError }, signal);
}

/** Entries are stored in the order of their times, also by a restore, so a binary search finds the first one that stays. */
async function removeBefore({ store, space, conversations }: RequestContext, cutoff: number): Promise<void> {
  const { stream } = conversations;
  const { firstSeq, lastSeq, messages } = await streamState(store, stream);
  if (messages === 0) return;
  let [low, high] = [firstSeq, lastSeq + 1];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const stored = await leaderNext(store, stream, spaceSubjects(space).convAll, middle);
    const at = stored && (EntryRow.safeParse(parseJson(stored.data)).data?.at ?? stored.timeMs);
    if (at !== undefined && at < cutoff) low = middle + 1;
    else high = middle;
  }
  if (low > firstSeq) await apiRequest(store, jsApi.streamPurge(stream), "remove old conversations", { seq: low });
}

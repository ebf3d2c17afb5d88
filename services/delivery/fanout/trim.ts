/**
 * Removes handled copies and old markers, and measures members' backlogs. Every instance may do so at the same time.
 *
 * Invariants
 * 1. A removal names a sequence up to which the member had settled every copy. So a late or repeated one removes no
 *    unread copy. Counts decide only how many handled copies stay.
 * 2. Nothing is removed for a consumer that is ahead of its stream. It has skipped copies, and will be moved back.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { apiRequest, numberIn } from "../../../shared/core/broker/api.ts";
import { directCount } from "../../../shared/core/broker/storage/pages.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { MAX_GROUPS } from "../../../shared/core/contract/space-settings.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { type InboxCopies, inboxesLargerThan } from "../../../shared/messaging/server/backlogs.ts";
import { settledSeq } from "../../../shared/messaging/server/inbox-state.ts";
import type { CopyTelemetry } from "./copy-telemetry.ts";

const INTERVAL_MS = 60_000;
/** How many of a member's handled copies stay, because `cotal trace` confirms a post by its copy. */
const KEPT = 100;
/** A removal rewrites the broker's files, so it waits until there is enough to remove. */
const TRIM_ABOVE = 2 * KEPT;

export function startTrimming(scope: SpaceScope, nc: NatsConnection, telemetry: CopyTelemetry): void {
  const { space, log } = scope;
  const onError = (err: unknown): void => log.warn("Could not remove handled copies; retrying", { err });
  const signal = stopSignal(scope);
  void repeat({ delay: pollInterval(INTERVAL_MS), signal, onError }, async () => {
    await trimMarkers(nc, space);
    let largestBacklog = 0;
    for await (const copies of inboxesLargerThan({ store: nc, space }, TRIM_ABOVE)) {
      if (signal.aborted) return;
      largestBacklog = Math.max(largestBacklog, copies.backlog);
      // The failure of one inbox must not keep the others from being trimmed.
      await trimInbox(nc, space, copies).then(telemetry.onRemoved, onError);
    }
    telemetry.onLargestBacklog(largestBacklog);
  });
}

async function trimMarkers(nc: NatsConnection, space: string): Promise<void> {
  const { dlvMarkers, dlvMarker } = spaceSubjects(space);
  // The filter also matches the records of skipped copies, which expire by themselves.
  const markers = new Set(Array.from({ length: MAX_GROUPS }, (_, group) => dlvMarker(group)));
  const { bySubject } = await subjectCounts(nc, spaceNames(space).dlv, dlvMarkers);
  for (const [subject, stored] of bySubject) {
    if (stored > TRIM_ABOVE && markers.has(subject)) await purgeCopies(nc, space, subject, { keep: KEPT });
  }
}

/** Returns how many copies it has removed. */
async function trimInbox(
  nc: NatsConnection,
  space: string,
  { subject, inbox, stored, backlog }: InboxCopies,
): Promise<number> {
  if (!inbox.isAsleep && stored - backlog <= TRIM_ABOVE) return 0;
  const { dlv } = spaceNames(space);
  const settled = settledSeq(inbox);
  const { firstSeq, lastSeq } = await streamState(nc, dlv);
  if (inbox.deliveredSeq > lastSeq) return 0;
  const countFrom = (seq: number): Promise<number> => directCount(nc, dlv, subject, seq);
  const wanted = (await countFrom(settled + 1)) + KEPT;
  if (stored <= wanted) return 0;
  // A binary search for the last sequence from which that many copies are stored.
  let [low, high] = [firstSeq, settled + 1];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if ((await countFrom(middle)) >= wanted) low = middle;
    else high = middle - 1;
  }
  return high > firstSeq ? purgeCopies(nc, space, subject, { seq: high }) : 0;
}

/** Removes a subject's messages before `seq`, or all but the newest `keep`. Returns how many there were. */
export async function purgeCopies(
  nc: NatsConnection,
  space: string,
  filter: string,
  bound: { readonly seq: number } | { readonly keep: number },
): Promise<number> {
  const subject = jsApi.streamPurge(spaceNames(space).dlv);
  return numberIn(await apiRequest(nc, subject, "remove copies", { filter, ...bound }), "purged");
}

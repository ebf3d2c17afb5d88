/**
 * Previews how many messages a new history limit would remove (§8).
 *
 * Invariants
 * 1. The stream is unchanged and the broker does the counting. Concurrent writes can affect the result.
 * 2. The age and count limits both remove a subject's oldest messages first, so the stricter one applies.
 * 3. Ages are checked for a limited number of subjects, largest first. If there are more, the result is a lower bound
 *    and `whole` is false.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { consumerCount } from "../../../shared/core/broker/consumers/count.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type HistoryLimits, validateHistoryLimits } from "../../../shared/core/broker/streams/limits.ts";
import { subjectCounts } from "../../../shared/core/broker/streams/subject-counts.ts";

export type Removal = {
  /** For each affected subject, how many `messages` would be removed and how many `kept`. */
  readonly subjects: readonly { readonly subject: string; readonly messages: number; readonly kept: number }[];
  readonly whole: boolean;
};

export type PreviewOptions = {
  readonly filter: string;
  /** For tests: override the number of subjects checked for age, and the broker's clock. */
  readonly maxAgeChecks?: number;
  readonly nowMs?: number;
};

/** Each age check costs one request. */
const MAX_AGE_CHECKS = 2000;
const CONCURRENCY = 32;

/** Lists the affected subjects, largest loss first. Throws `bad-request` for an invalid limit. */
export async function previewLimits(
  nc: NatsConnection,
  stream: string,
  limits: HistoryLimits,
  { filter, maxAgeChecks = MAX_AGE_CHECKS, nowMs }: PreviewOptions,
): Promise<Removal> {
  const { atMs } = await validateHistoryLimits(nc, stream, limits);
  const counts = await subjectCounts(nc, stream, filter);
  const { maxAgeSeconds, maxPerSubject } = limits;
  const since = maxAgeSeconds === null ? undefined : (nowMs ?? atMs) - maxAgeSeconds * 1000;
  const toCheck = since === undefined ? [] : counts.bySubject.slice(0, maxAgeChecks);
  const recentCounts = new Map<string, number>();
  await mapConcurrent(toCheck, CONCURRENCY, async ([subject]) => {
    recentCounts.set(subject, await consumerCount(nc, stream, subject, { sinceMs: since ?? 0 }));
  });
  const subjects = counts.bySubject.flatMap(([subject, stored]) => {
    const kept = Math.min(stored, maxPerSubject ?? stored, recentCounts.get(subject) ?? stored);
    return kept === stored ? [] : [{ subject, messages: stored - kept, kept }];
  });
  const whole = counts.isComplete && (since === undefined || toCheck.length === counts.bySubject.length);
  return { subjects: subjects.toSorted((a, b) => b.messages - a.messages), whole };
}

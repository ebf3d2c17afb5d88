/**
 * Detects role requests that were delivered but never taken (§8.1), which indicates a holder that is hoarding, stuck or
 * outdated. It compares each consumer's unacknowledged count with the rows marked as taken.
 *
 * The two counts are not read atomically, and a request may legitimately stay untaken for up to the ack wait. So a
 * difference is reported only if two consecutive sweeps, ten minutes apart, both see it.
 */
import { anycastKey } from "../../../shared/messaging/contract/anycast.ts";
import type { AnycastStore } from "./store.ts";

/** A holder has begun the request whose message has this sequence in the role's queue. */
export type BegunRequest = { readonly role: string; readonly seq: number };

/** Adds the queued requests whose holders have begun them in place of a take to `taken`, which counts by role. */
export async function withBegun(
  store: AnycastStore,
  taken: ReadonlyMap<string, number>,
  begun: readonly BegunRequest[],
): Promise<Map<string, number>> {
  const [counts, created] = [new Map(taken), await store.created()];
  for (const { role, seq } of begun) {
    if ((await store.request(seq)) === undefined || (await store.row(anycastKey(created, seq))) !== undefined) continue;
    counts.set(role, (counts.get(role) ?? 0) + 1);
  }
  return counts;
}

export type Untaken = { readonly role: string; readonly count: number };

export type UntakenWatch = {
  /** Takes the counts by role, and returns the differences that the previous call also saw. */
  readonly observe: (unacked: ReadonlyMap<string, number>, taken: ReadonlyMap<string, number>) => Untaken[];
};

export function createUntakenWatch(): UntakenWatch {
  let previous = new Map<string, number>();
  return {
    observe: (unacked, taken) => {
      const current = new Map<string, number>();
      for (const [role, count] of unacked) {
        const untaken = count - (taken.get(role) ?? 0);
        if (untaken > 0) current.set(role, untaken);
      }
      const persistent = [...current].flatMap(([role, count]) => {
        const inBothSweeps = Math.min(count, previous.get(role) ?? 0);
        return inBothSweeps > 0 ? [{ role, count: inBothSweeps }] : [];
      });
      previous = current;
      return persistent;
    },
  };
}

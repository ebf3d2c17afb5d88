/**
 * Remembers which posts members have recently reported as handled live, so that fan-out can skip their copies. Every
 * process receives every report, because a member does not know which one writes its copies.
 *
 * Invariants
 * 1. A report affects only the lifecycle in its subject, which the broker has authorised.
 * 2. Forgetting or ignoring a report is always safe: the copies are then stored.
 * 3. Fan-out delays posts to let reports arrive. Reports are therefore used only while many members send them, so that
 *    a few cannot cause that delay.
 */
import type { NatsConnection, Subscription } from "@nats-io/transport-node";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { parseHandledReport } from "../../../shared/messaging/contract/handled.ts";

export type HandledReports = {
  readonly add: (lifecycle: string, payload: Uint8Array) => void;
  /** Whether the member has reported the post with this `messageKey`. */
  readonly has: (lifecycle: string, key: string) => boolean;
  /** Whether enough is being reported that fan-out should wait for reports. */
  readonly isBusy: () => boolean;
};

/** The limits below apply to each period. The last two periods decide whether the space is busy. */
const PERIOD_MS = 10_000;
/**
 * Older periods are kept too, as far as they fit in the limits of one. A writer that has fallen behind would otherwise
 * copy every post for every member, and so fall further behind.
 */
const MAX_PERIODS = 12;
export const BUSY_MEMBERS = 32;
export const BUSY_KEYS = 1000;
const MAX_MEMBER_BYTES = 256 * 1024;
const MAX_BYTES = 16 * 1024 * 1024;
const MAX_KEYS = 250_000;

type Period = {
  readonly bytesByMember: Map<string, number>;
  readonly membersByKey: Map<string, Set<string>>;
  bytes: number;
  keys: number;
};

const emptyPeriod = (): Period => ({ bytesByMember: new Map(), membersByKey: new Map(), bytes: 0, keys: 0 });

/** `now` returns monotonic milliseconds. */
export function createHandledReports(now: () => number): HandledReports {
  let current = emptyPeriod();
  /** Newest first, starting with `current`. */
  let periods = [current];
  let startedAt = now();
  const expire = (): void => {
    const age = now() - startedAt;
    if (age < PERIOD_MS) return;
    const skipped = Array.from({ length: Math.min(MAX_PERIODS, Math.floor(age / PERIOD_MS) - 1) }, emptyPeriod);
    current = emptyPeriod();
    let [bytes, keys] = [0, 0];
    periods = [current, ...skipped, ...periods].slice(0, MAX_PERIODS).filter((period, index) => {
      [bytes, keys] = [bytes + period.bytes, keys + period.keys];
      return index < 2 || (bytes <= MAX_BYTES && keys <= MAX_KEYS);
    });
    startedAt += age - (age % PERIOD_MS);
  };
  return {
    add: (lifecycle, payload) => {
      expire();
      const { bytesByMember, membersByKey } = current;
      const memberBytes = (bytesByMember.get(lifecycle) ?? 0) + payload.length;
      if (memberBytes > MAX_MEMBER_BYTES || current.bytes > MAX_BYTES || current.keys > MAX_KEYS) return;
      bytesByMember.set(lifecycle, memberBytes);
      current.bytes += payload.length;
      for (const key of parseHandledReport(payload)) {
        membersByKey.set(key, (membersByKey.get(key) ?? new Set<string>()).add(lifecycle));
        current.keys += 1;
      }
    },
    has: (lifecycle, key) => periods.some(({ membersByKey }) => membersByKey.get(key)?.has(lifecycle)),
    isBusy: () => {
      expire();
      return periods
        .slice(0, 2)
        .some(({ bytesByMember, keys }) => bytesByMember.size >= BUSY_MEMBERS && keys >= BUSY_KEYS);
    },
  };
}

export function subscribeToReports(front: NatsConnection, space: string, reports: HandledReports): Subscription {
  const { handledAll } = spaceSubjects(space);
  const prefix = handledAll.slice(0, -1);
  return front.subscribe(handledAll, {
    callback: (error, message) => {
      // A client can name this subject as the reply subject of a JetStream pull, so that a stored message arrives here.
      // Ignore such a message: it keeps its stored subject, and has a reply subject.
      if (error !== null || message.reply || !message.subject.startsWith(prefix)) return;
      reports.add(message.subject.slice(prefix.length), message.data);
    },
  });
}

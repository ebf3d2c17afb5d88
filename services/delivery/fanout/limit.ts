/** Caches the limit on stored copies per member. Each copy reports it in a header, at most five seconds stale (§8). */
import type { NatsConnection } from "@nats-io/transport-node";
import { historyLimits } from "../../../shared/core/broker/streams/limits.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";

export type CopyLimitReader = () => Promise<string>;

/** Half of the allowed five seconds. The other half leaves time to store the copies. */
const FRESH_MS = 2500;
const NONE = "none";

export function createCopyLimitReader(
  nc: NatsConnection,
  space: string,
  now: () => number = () => performance.now(),
): CopyLimitReader {
  let headerValue = NONE;
  let readAt = Number.NEGATIVE_INFINITY;
  return async () => {
    if (now() - readAt < FRESH_MS) return headerValue;
    const startedAt = now();
    const { maxPerSubject } = await historyLimits(nc, spaceNames(space).dlv);
    headerValue = maxPerSubject === null ? NONE : String(maxPerSubject);
    readAt = startedAt;
    return headerValue;
  };
}

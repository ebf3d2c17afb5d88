/** Limits each actor's JetStream API requests to the delivery service's request rate. */
import { LRUCache } from "lru-cache";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import type { Disconnect } from "../../../shared/daemon/request-limits.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import { createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import type { ApiAddress } from "../../../shared/messaging/contract/jetstream-api.ts";

export type RateLimit = {
  /** Returns false if the actor has run out of tokens, and reports that. */
  readonly charge: (who: Principal, cost: number) => boolean;
  readonly isFlooding: (who: string) => boolean;
  /** How long the actor's next request waits. */
  readonly delayMs: (who: string) => number;
};

/** A bucket holds this many seconds of tokens. An actor waits once it has used half of them. */
const WINDOW_SECONDS = 10;
/** Creating or deleting a consumer, which a cluster must agree on. Also a read that may return many messages. */
const COSTLY = 20;
const BYTES_PER_TOKEN = 4096;
const MAX_ACTORS = 10_000;

export function costOf(address: ApiAddress | undefined, body: Uint8Array): number {
  const { verb, rest = [] } = address ?? {};
  const isCheap =
    verb === "account-info" ||
    verb === "consumer-info" ||
    verb === "message-get" ||
    (verb === "direct-get" && rest.length > 0) ||
    // Anything but `{}` may ask for subjects.
    (verb === "stream-info" && body.length <= 2);
  return (isCheap ? 1 : COSTLY) + Math.floor(body.length / BYTES_PER_TOKEN);
}

export function createRateLimit(
  {
    requestRate,
    floodResponse,
    onViolation,
    log,
  }: Pick<SpaceScope, "requestRate" | "floodResponse" | "onViolation" | "log">,
  disconnect: Disconnect,
  now = (): number => performance.now(),
): RateLimit {
  if (floodResponse === "off") return { charge: () => true, isFlooding: () => false, delayMs: () => 0 };
  const burst = Math.max(requestRate, COSTLY) * WINDOW_SECONDS;
  const buckets = createBuckets({ burst, perMinute: requestRate * 60 }, MAX_ACTORS, now);
  const reported = new LRUCache<string, true>({ max: MAX_ACTORS, ttl: 1000 });
  return {
    charge: (principal, cost) => {
      const who = dotForm(principal);
      const isAllowed = buckets.wait(who, cost) === 0;
      buckets.take(who, cost);
      if (isAllowed || reported.has(who)) return isAllowed;
      reported.set(who, true);
      onViolation({ reason: "request-flood", principal: who });
      if (floodResponse === "disconnect") {
        disconnect(principal).catch((err: unknown) => log.warn("Cannot disconnect a flooding client", { who, err }));
      }
      return false;
    },
    isFlooding: (who) => reported.has(who),
    delayMs: (who) => buckets.wait(who, burst / 2) * 1000,
  };
}

/**
 * Finds out whether anyone is there to receive a message, without a round trip per message.
 *
 * Invariants
 * 1. A lookup never throws. Whatever goes wrong, the audience is `unknown`. Only a direct message's publish waits for one.
 * 2. Answers are cached per destination, and refreshed in the background shortly before they expire. A busy service
 *    may extend their lifetime with `cacheMs`.
 * 3. On a cache miss the send's result waits at most `WAIT_MS`. After one such wait runs out, no send waits again
 *    until the delivery service has answered in time.
 * 4. Lookups for sends are limited in rate and concurrency, and pause after a failure.
 * 5. The pause grows while lookups time out. Each call costs the broker a scan of all unanswered JetStream requests, so
 *    hundreds of sessions that kept asking an overloaded broker would keep it overloaded.
 * 6. A direct message to an address that is not known to have an inbox waits for its own lookup, to which invariant 3 and
 *    the rate limit do not apply. So a mistyped address is found out however busy the session is.
 */
import { LRUCache } from "lru-cache";
import pLimit from "p-limit";
import { backoffDelay } from "../../../core/async/backoff.ts";
import { isCode } from "../../../core/broker/errors.ts";
import { Audience, AudienceReason, type Destination, RecipientsArgs } from "../../contract/recipients-shapes.ts";
import { concreteChannel } from "../../../core/contract/channels.ts";
import { ErrorCode, badRequest } from "../../../core/contract/errors.ts";
import { EndpointName } from "../../../endpoints/contract/wire/grammar.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { ReadCommand } from "../../../endpoints/client/builtin-digests.ts";

export type AudienceCache = {
  /** The audience to report for a send. */
  readonly forSend: (destination: Destination) => Audience | Promise<Audience>;
  /** The audience that decides whether a direct message is sent. A cached `none` is never used, because the actor may be new. */
  readonly beforeDm: (to: string) => Audience | Promise<Audience>;
  /** Asks the delivery service now, and caches the answer. */
  readonly lookUp: (destination: Destination) => Promise<Audience>;
};

/** Cache lifetime by answer. Shorter if no one is online, because a recipient may be about to connect. */
const TTL_MS = { online: 5000, unknown: 5000, offline: 2000, none: 2000 } as const;
const REFRESH_AHEAD_MS = 1000;
const WAIT_MS = 250;
const DEADLINE_MS = 1500;
/** For a lookup that decides whether a direct message is sent. */
const CHECK_DEADLINE_MS = 5000;
const FAILURE_PAUSE_MS = 1000;
const TIMEOUT_BACKOFF = { baseMs: 8000, capMs: 15_000, jitter: 0.5 };
/** A long pause, because the broker logs every denied request and only a renewed credential changes the result. */
const DENIED_PAUSE_MS = 600_000;
const MAX_DESTINATIONS = 1024;
const MAX_IN_FLIGHT = 8;
const MAX_PER_SECOND = 50;

const UNAVAILABLE: Audience = { state: "unknown", reason: AudienceReason.Unavailable };
const NOT_PERMITTED: Audience = { state: "unknown", reason: AudienceReason.NotPermitted };

/** `now` returns monotonic milliseconds. */
export function createAudienceCache(call: Call, now: () => number): AudienceCache {
  const cache = new LRUCache<string, { audience: Audience; expiresAt: number; refreshAt: number }>({
    maxSize: MAX_DESTINATIONS,
    sizeCalculation: () => 1,
  });
  const inFlight = new Map<string, Promise<Audience>>();
  let pause = { until: -Infinity, audience: UNAVAILABLE };
  let budget = { until: -Infinity, left: 0 };
  let isSlow = false;
  let [timeouts, lastTimeoutAt] = [0, -Infinity];

  const lookUp = async (destination: Destination, deadlineMs = DEADLINE_MS): Promise<Audience> => {
    const startedAt = now();
    try {
      const reply = await call(EndpointName.Delivery, "recipients" satisfies ReadCommand, destination, {
        deadlineMs,
      });
      const { cacheMs, ...audience } = Audience.parse(reply.data);
      const ttlMs = typeof cacheMs === "number" ? cacheMs : TTL_MS[audience.state];
      const expiresAt = now() + ttlMs;
      cache.set(keyOf(destination), {
        audience,
        expiresAt,
        refreshAt: expiresAt - Math.max(REFRESH_AHEAD_MS, ttlMs / 5),
      });
      isSlow = now() - startedAt > WAIT_MS;
      if (!isSlow) timeouts = 0;
      return audience;
    } catch (error) {
      if (!isCode(error, ErrorCode.DeadlineExceeded)) timeouts = 0;
      // Lookups that overlap time out for the same reason, and count as one.
      else if (startedAt >= lastTimeoutAt) [timeouts, lastTimeoutAt] = [timeouts + 1, now()];
      const pauseMs = timeouts < 2 ? FAILURE_PAUSE_MS : backoffDelay(TIMEOUT_BACKOFF, timeouts - 2, Math.random);
      pause = isCode(error, ErrorCode.PermissionDenied)
        ? { until: now() + DENIED_PAUSE_MS, audience: NOT_PERMITTED }
        : { until: now() + pauseMs, audience: UNAVAILABLE };
      return pause.audience;
    }
  };

  /** Returns `undefined` if over the limits. Resolves by `WAIT_MS`; a later answer still fills the cache. */
  const startLimitedLookup = (key: string, destination: Destination): Promise<Audience> | undefined => {
    if (now() >= budget.until) budget = { until: now() + 1000, left: MAX_PER_SECOND };
    if (budget.left === 0 || inFlight.size >= MAX_IN_FLIGHT) return undefined;
    budget.left -= 1;
    const result = new Promise<Audience>((resolve) => {
      const timer = setTimeout(() => {
        isSlow = true;
        resolve(UNAVAILABLE);
      }, WAIT_MS);
      void lookUp(destination).then((audience) => {
        clearTimeout(timer);
        inFlight.delete(key);
        resolve(audience);
      });
    });
    inFlight.set(key, result);
    return result;
  };

  const forSend = (destination: Destination): Audience | Promise<Audience> => {
    const key = keyOf(destination);
    const time = now();
    const entry = cache.get(key);
    if (entry !== undefined && time < entry.refreshAt) return entry.audience;
    const cached = entry !== undefined && time < entry.expiresAt ? entry.audience : undefined;
    if (time < pause.until) return cached ?? pause.audience;
    const pending = inFlight.get(key) ?? startLimitedLookup(key, destination);
    return cached ?? (isSlow ? undefined : pending) ?? UNAVAILABLE;
  };

  const limitChecks = pLimit(MAX_IN_FLIGHT);
  const beforeDm = (to: string): Audience | Promise<Audience> => {
    const destination = { kind: "dm", to } as const;
    const state = cache.get(keyOf(destination))?.audience.state;
    if (state === "online" || state === "offline") return forSend(destination);
    return limitChecks(() => (now() < pause.until ? pause.audience : lookUp(destination, CHECK_DEADLINE_MS)));
  };

  return { forSend, beforeDm, lookUp: async (destination) => lookUp(validDestination(destination)) };
}

export function validDestination(destination: Destination): Destination {
  if (destination.kind === "chat") return { kind: "chat", channel: concreteChannel(destination.channel) };
  const parsed = RecipientsArgs.safeParse(destination).data;
  if (parsed !== undefined && parsed.kind !== "name") return parsed;
  throw badRequest("the destination is not valid", "pass a channel, an address in the form owner.actor, or a role");
}

function keyOf(destination: Destination): string {
  if (destination.kind === "dm") return destination.to;
  return destination.kind === "chat" ? `#${destination.channel}` : `@${destination.role}`;
}

const DESCRIPTIONS = {
  chat: {
    online: "At least one other member is online.",
    offline: "The other members are offline; the message is stored for them.",
    none: "No one else has joined this channel; the message is in its history.",
  },
  dm: {
    online: "The recipient is online.",
    offline: "The recipient is offline; the message waits in their inbox.",
    none: "The recipient has no inbox, so no one will receive the message.",
  },
  ask: {
    online: "A holder of the role is online.",
    offline: "No holder of the role is online; the request waits in the queue.",
    none: "No one holds this role yet; the request waits in the queue.",
  },
} as const;

const REASONS: ReadonlyMap<string | undefined, string> = new Map([
  [AudienceReason.NoMembers, "the channel has no other members, but a peer may be subscribed with a wildcard"],
  [AudienceReason.LiveOnly, "this channel does not record its subscribers"],
  [AudienceReason.NotPermitted, "this credential may not look them up"],
]);

/**
 * Describes the audience of a sent message in one sentence, for a person or a model.
 * @example console.log(describeAudience(await session.send("general", "hello")));
 */
export function describeAudience(sent: { readonly kind: Destination["kind"]; readonly audience: Audience }): string {
  const { state, reason } = sent.audience;
  if (state !== "unknown") return DESCRIPTIONS[sent.kind][state];
  return `Recipients unknown: ${REASONS.get(reason) ?? "no answer from the delivery service"}.`;
}

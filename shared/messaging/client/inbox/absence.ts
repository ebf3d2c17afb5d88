/**
 * Decides whether a durable that does not answer pulls is missing. In a cluster, it may only be electing a leader, which
 * looks the same to a pull and takes many seconds after a broker has died. Any broker also drops the answers to waiting
 * pulls when the space's accounts change, as in a key rotation.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { apiRequest } from "../../../core/broker/api.ts";
import { ApiCode, apiNumber, isCode } from "../../../core/broker/errors.ts";
import { jsApi } from "../../../core/contract/broker-subjects.ts";
import { ErrorCode } from "../../../core/contract/errors.ts";

/** Longer than any election. After this, the reader gets an error even if the durable exists. */
export const MAX_SILENCE_MS = 60_000;
const LOOKUP_INTERVAL_MS = 1000;
/** A lost broker can silence thousands of inboxes, whose lookups would take the time that the cluster needs to recover. */
const CLUSTER_BACKOFF = { minMs: 10_000, growth: 2 };
/** A server that is starting can deny a durable that it has yet to load. */
const CONFIRMATIONS = 2;

export type AbsenceSign = "no-responders" | "no-answer";

export type AbsenceCheck = {
  /** Call whenever pulls have failed. It looks the durable up in the background, so a later call may know more. */
  readonly isMissing: (sign: AbsenceSign) => boolean;
  /** Call when the durable has answered, and after a reconnect. */
  readonly reset: () => void;
};

type Silence = { readonly since: number; nextLookupAt: number; notFoundCount: number; wasFound?: boolean };

type AbsenceOptions = {
  readonly nc: NatsConnection;
  readonly stream: string;
  readonly durable: string;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export function createAbsenceCheck({ nc, stream, durable, now }: AbsenceOptions): AbsenceCheck {
  let current: Silence | undefined;

  const lookUp = async (silence: Silence): Promise<void> => {
    silence.nextLookupAt = Infinity;
    try {
      await apiRequest(nc, jsApi.consumerInfo(stream, durable), `inspect consumer ${durable}`);
      silence.notFoundCount = 0;
      silence.wasFound = true;
    } catch (thrown) {
      silence.wasFound = false;
      // A credential from an early version may not ask. Then only the time limit applies.
      if (isCode(thrown, ErrorCode.PermissionDenied)) return;
      const code = apiNumber(thrown);
      const isNotFound = code === ApiCode.ConsumerNotFound || code === ApiCode.StreamNotFound;
      silence.notFoundCount = isNotFound ? silence.notFoundCount + 1 : 0;
    }
    silence.nextLookupAt = now() + lookupDelayMs(silence);
  };

  /** Lookups become rarer unless they have something to confirm. */
  const lookupDelayMs = ({ notFoundCount, since }: Silence): number => {
    if (notFoundCount > 0) return LOOKUP_INTERVAL_MS;
    const silentMs = now() - since;
    if (nc.info?.cluster === undefined) return Math.max(LOOKUP_INTERVAL_MS, silentMs);
    return Math.max(CLUSTER_BACKOFF.minMs, silentMs * CLUSTER_BACKOFF.growth);
  };

  return {
    isMissing: (sign) => {
      const isSingleBroker = nc.info?.cluster === undefined;
      if (isSingleBroker && (sign === "no-responders" || current?.wasFound === false)) return true;
      current ??= { since: now(), nextLookupAt: now(), notFoundCount: 0 };
      if (current.notFoundCount >= CONFIRMATIONS || now() - current.since >= MAX_SILENCE_MS) return true;
      if (now() >= current.nextLookupAt) void lookUp(current);
      return false;
    },
    reset: () => void (current = undefined),
  };
}

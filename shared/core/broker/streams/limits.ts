/**
 * A stream's history limits (§8): maximum age and maximum messages per subject. `null` means unlimited.
 *
 * Invariants
 * 1. The age is in whole seconds, from the stream's duplicate window (2 minutes for posts and direct messages,
 *    2 hours for members' copies) to 3650 days. The count is at least 1.
 * 2. Those ranges are checked only when setting limits, not when reading them.
 * 3. Only these two fields change. A stream update replaces the whole configuration unconditionally, so it is read just
 *    before and verified afterwards. If a concurrent update replaced ours, `conflict` is thrown.
 * 4. Lowering a limit removes messages immediately. nats-server 2.14.0 skips that if the count was unlimited, so
 *    the count is first set to `HUGE_COUNT`, and then lowered.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { StreamConfig } from "@nats-io/jetstream";
import { keepStart } from "../../contract/shorten.ts";
import { administer } from "../admin.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../contract/errors.ts";
import { hasHistoryLimit } from "../../contract/names.ts";
import { type StreamState, streamState } from "./ensure.ts";

export type HistoryLimits = {
  readonly maxAgeSeconds: number | null;
  readonly maxPerSubject: number | null;
};

const SECOND_NS = 1e9;
/** An interrupted change can leave this value behind, so it reads as unlimited. */
const HUGE_COUNT = Number.MAX_SAFE_INTEGER;
const MAX_AGE_SECONDS = 3650 * 86_400;

export async function historyLimits(nc: NatsConnection, stream: string): Promise<HistoryLimits> {
  return limitsOf((await streamState(nc, stream)).config);
}

export function limitsOf({ max_age: age, max_msgs_per_subject: count }: StreamConfig): HistoryLimits {
  return {
    maxAgeSeconds: age <= 0 ? null : age / SECOND_NS,
    maxPerSubject: count <= 0 || count >= HUGE_COUNT ? null : count,
  };
}

/** Throws `bad-request` if the limits are invalid for this stream. Returns the stream's state. */
export async function validateHistoryLimits(
  nc: NatsConnection,
  stream: string,
  limits: HistoryLimits,
): Promise<StreamState> {
  if (!hasHistoryLimit(stream))
    throw badRequest(`stream ${JSON.stringify(keepStart(stream, 80))} has no history limit`);
  const state = await streamState(nc, stream);
  assertValidLimits(limits, state.config.duplicate_window / SECOND_NS);
  return state;
}

/** Sets both limits. Messages beyond them are removed immediately, even if unread (§8). */
export async function setHistoryLimits(nc: NatsConnection, stream: string, limits: HistoryLimits): Promise<void> {
  const { config } = await validateHistoryLimits(nc, stream, limits);
  const update = (fields: Partial<StreamConfig>) =>
    administer(nc, `set the history limit of ${stream}`, ({ streams }) => streams.update(stream, fields));
  if (limitsOf(config).maxPerSubject === null && limits.maxPerSubject !== null) {
    await update({ max_msgs_per_subject: HUGE_COUNT });
  }
  await update({
    max_age: limits.maxAgeSeconds === null ? 0 : limits.maxAgeSeconds * SECOND_NS,
    max_msgs_per_subject: limits.maxPerSubject ?? -1,
  });
  const actual = await historyLimits(nc, stream);
  if (actual.maxAgeSeconds === limits.maxAgeSeconds && actual.maxPerSubject === limits.maxPerSubject) return;
  throw new CotalError(ErrorCode.Conflict, `the history limit of ${stream} was changed concurrently`, {
    outcome: Outcome.Unknown,
    next: "check the current limit and try again",
  });
}

function assertValidLimits({ maxAgeSeconds, maxPerSubject }: HistoryLimits, minSeconds: number): void {
  const isValidAge =
    maxAgeSeconds === null ||
    (Number.isSafeInteger(maxAgeSeconds) && maxAgeSeconds >= minSeconds && maxAgeSeconds <= MAX_AGE_SECONDS);
  if (!isValidAge) {
    throw badRequest(
      `a history age of ${maxAgeSeconds} seconds is not allowed here`,
      `use whole seconds from ${minSeconds} to ${MAX_AGE_SECONDS} (3650 days), or none`,
    );
  }
  if (
    maxPerSubject !== null &&
    (!Number.isSafeInteger(maxPerSubject) || maxPerSubject < 1 || maxPerSubject >= HUGE_COUNT)
  ) {
    throw badRequest(`a history count of ${maxPerSubject} is not allowed`, "use a whole number from 1, or none");
  }
}

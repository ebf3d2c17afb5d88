/**
 * Asks the delivery service to store a joined channel's posts while this actor is offline, with retries (§7).
 * The request carries `frontier`, the chat stream's last sequence when we joined; later posts are stored.
 *
 * Invariants
 * 1. If the channel is left during the request, the new membership is ended too.
 * 2. While the request fails, posts arrive only live. A `shortfall` event reports each new reason for that, and
 *    `joined-durable` reports recovery.
 * 3. Permanent failures are not retried.
 */
import { backoffDelay } from "../../../core/async/backoff.ts";
import { ErrorCode, toCotalError } from "../../../core/contract/errors.ts";
import { effectiveConfig } from "../../contract/channel-config.ts";
import type { Events } from "../events.ts";
import { type Memberships, needsMembership, shortfallOf } from "./memberships.ts";
import type { Reads } from "../reads.ts";
import { RETRY_BACKOFF, type ChannelState, isRetryableRead } from "./channel-state.ts";

export type DurableJoinerDeps = {
  /** `undefined` in an open space. */
  readonly memberships: Memberships | undefined;
  readonly events: Events;
  readonly reads: Reads;
};

export type DurableJoiner = {
  /** Requests a membership if the channel needs one. Resolves after the first attempt, even if it failed. */
  readonly establish: (state: ChannelState) => Promise<void>;
  /** For a wildcard join that could not read its settings: retries the read, then calls `establish`. */
  readonly retrySettings: (state: ChannelState) => void;
};

export function createDurableJoiner({ memberships, events, reads }: DurableJoinerDeps): DurableJoiner {
  const establish = async (state: ChannelState, retries = 0): Promise<void> => {
    const { channel, frontier } = state;
    if (memberships === undefined || state.isMember || state.isClosed || frontier === undefined) return;
    if (!needsMembership(channel, state.class)) return;
    try {
      await memberships.join(channel, frontier);
      if (state.isClosed) {
        await memberships.leave(channel);
        return;
      }
      state.isMember = true;
      if (state.shortfall !== undefined) events.emit({ type: "joined-durable", channel });
      state.shortfall = undefined;
    } catch (thrown) {
      const error = toCotalError(thrown);
      const message = shortfallOf(error);
      if (state.isClosed) return;
      if (message !== state.shortfall) events.emit({ type: "shortfall", subject: channel, message });
      state.shortfall = message;
      if (error.code === ErrorCode.BadRequest) {
        // After a stream rollback, the frontier that we sent can be beyond the end of the stream.
        await refreshSettings(state);
        if ((state.frontier ?? frontier) < frontier) return establish(state, retries);
      }
      // `failed-precondition` on the first attempt is final: the channel is live-only or we have no inbox. On a retry
      // it can also mean that our frontier is now too far behind, so the next attempt reads a new one.
      if (!isRetryableRead(error) || (error.code === ErrorCode.FailedPrecondition && retries === 0)) return;
      const retry = async (): Promise<void> => {
        if (error.code === ErrorCode.FailedPrecondition) await refreshSettings(state);
        await establish(state, retries + 1);
      };
      state.retries.add(setTimeout(() => void retry(), backoffDelay(RETRY_BACKOFF, retries)));
    }
  };
  const retrySettings = (state: ChannelState, retries = 0): void => {
    if (state.isClosed) return;
    const retry = async (): Promise<void> => {
      await refreshSettings(state);
      if (state.frontier === undefined) retrySettings(state, retries + 1);
      else await establish(state);
    };
    state.retries.add(setTimeout(() => void retry(), backoffDelay(RETRY_BACKOFF, retries)));
  };
  /** Rereads the frontier and the channel's class, which may have changed since the join. */
  const refreshSettings = async (state: ChannelState): Promise<void> => {
    try {
      const { frontier, config, defaults } = await reads.frontier(state.channel);
      state.frontier = frontier;
      state.class = effectiveConfig(config, defaults).deliveryClass;
    } catch {
      // The next attempt uses the old values.
    }
  };
  return { establish: (state) => establish(state), retrySettings: (state) => retrySettings(state) };
}

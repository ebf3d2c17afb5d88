/**
 * Checks what the auth service depends on: the ledger's KV buckets, the space's settings and a synchronised clock.
 *
 * Invariants
 * 1. Buckets from an earlier version are upgraded. Any other difference in configuration is an error that names the
 *    field.
 * 2. Clock skew is reported here, because the broker gives rejected clients no reason.
 * 3. Connection limits are read from the stream leader. If a refresh fails, the previous limits stay in force.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { findSettings, notSetUp, readSettings } from "../../shared/daemon/space-settings.ts";
import { waitFor } from "../../shared/daemon/wait.ts";
import { type Drift, streamState, verifyStreams } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { isUpgrade } from "../../shared/daemon/migrations/stream-settings.ts";
import type { SpaceHooks } from "../../shared/daemon/spaces.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import type { ConnectionLimits } from "../../shared/core/contract/space-settings.ts";

type Hooks = Pick<SpaceHooks, "space" | "signal" | "waiting">;

/** Updates the stream settings that an earlier version left different, or throws. */
export type Upgrade = (steps: readonly Drift[]) => Promise<void>;

export function waitForStores(nc: NatsConnection, hooks: Hooks, upgrade: Upgrade): Promise<true> {
  const { auth, records, acl, sessions, issued, accepted } = spaceNames(hooks.space).bucket;
  const required = new Set([auth, records, acl, sessions, issued, accepted].map(bucketStream));
  const specs = spaceStreams(hooks.space, { replicas: 1 }).filter(({ name }) => required.has(name));
  return waitFor(hooks, notSetUp(hooks.space), async () => {
    // Each space chooses its own replica count.
    const drift = (await verifyStreams(nc, specs)).filter(({ field }) => field !== "num_replicas");
    // A difference in `stream` means that the stream does not exist yet, so keep waiting.
    const differing = drift.filter(({ field }) => field !== "stream");
    const steps = differing.filter((difference) => isUpgrade(hooks.space, difference));
    if (steps.length > 0 && steps.length === differing.length) {
      await upgrade(steps);
      return undefined;
    }
    const [first] = differing;
    if (first !== undefined) {
      throw new CotalError(
        ErrorCode.FailedPrecondition,
        `stream ${first.stream} has ${first.field} ${JSON.stringify(first.found)} where ${JSON.stringify(first.expected)} is required`,
        { next: "run cotal doctor; the stream is not used until this is fixed" },
      );
    }
    return drift.length === 0 ? true : undefined;
  });
}

/** Callout requests that appear older than this are ignored (`services/auth/edge/callout-messages.ts`). */
const MAX_AHEAD_MS = 10_000;
/** If this clock is further behind, other daemons' credentials seem to exceed their lifetime and are rejected. */
const MAX_BEHIND_MS = 60_000;

/** Throws if the skew from the broker's clock is large enough to block logins. */
export async function assertClocksAgree(nc: NatsConnection, space: string, now: () => number): Promise<void> {
  const sentAt = now();
  const { atMs } = await streamState(nc, bucketStream(spaceNames(space).bucket.auth));
  const aheadMs = (sentAt + now()) / 2 - atMs;
  if (aheadMs <= MAX_AHEAD_MS && aheadMs >= -MAX_BEHIND_MS) return;
  const seconds = Math.round(Math.abs(aheadMs) / 1000);
  const problem =
    aheadMs > 0
      ? `${seconds} s ahead of the broker's: no client can connect`
      : `${seconds} s behind the broker's: daemons are rejected, and clients are disconnected early`;
  throw new CotalError(ErrorCode.FailedPrecondition, `the clock of this machine is ${problem}`, {
    next: "synchronise both clocks with NTP",
  });
}

export type CachedConnectionLimits = {
  /** Whether the space's members use credentials files. A space never changes its auth mode. */
  readonly isStatic: boolean;
  /** The limits for a new client connection. */
  readonly agent: () => ConnectionLimits;
  /** Throws if the settings cannot be read. */
  readonly refresh: () => Promise<void>;
};

/** Waits for the space's settings and caches their connection limits. */
export async function loadConnectionLimits(nc: NatsConnection, hooks: Hooks): Promise<CachedConnectionLimits> {
  let settings = await waitFor(hooks, notSetUp(hooks.space), () => findSettings(nc, hooks.space));
  return {
    isStatic: settings.auth === "static",
    agent: () => settings.limits.agent,
    refresh: async () => {
      settings = await readSettings(nc, hooks.space);
    },
  };
}

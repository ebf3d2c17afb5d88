/**
 * Upgrades streams created by an earlier version, in place. `ensure.ts` detects the drift: the differences between a
 * stream's actual and required configuration.
 *
 * Invariants
 * 1. Only the flags that `upgradeFlagsOf` lists change, from off to on. That touches no messages and cannot be undone.
 *    Any other drift remains.
 * 2. It is safe to run repeatedly and concurrently, because every run sets the same values.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { jsApi } from "../../protocol/base/broker-subjects.ts";
import { CotalError, ErrorCode, Outcome } from "../../protocol/base/errors.ts";
import { type BucketKey, bucketStream, spaceNames } from "../../protocol/base/names.ts";
import { apiRequest } from "../api.ts";
import { type Drift, streamState } from "./ensure.ts";
import type { StreamSettings } from "./resources.ts";

/** Flags that earlier versions left off, by bucket. */
const UPGRADE_FLAGS: Partial<Record<BucketKey, readonly (keyof StreamSettings)[]>> = {
  // Old login records are pruned by overwriting them with a tombstone that has a TTL, never deleted by sequence.
  auth: ["allow_msg_ttl", "deny_delete"],
};

/** Whether the drift comes from an earlier version and can be fixed in place. */
export function isUpgrade(space: string, { stream, field, expected, found }: Drift): boolean {
  const isOff = expected === true && (found === false || found === undefined);
  return isOff && upgradeFlagsOf(space, stream).some((candidate) => candidate === field);
}

function upgradeFlagsOf(space: string, stream: string): readonly (keyof StreamSettings)[] {
  const { bucket, dlv } = spaceNames(space);
  // Members read their copies of posts (the `dlv` stream) in pages, which needs direct gets.
  if (stream === dlv) return ["allow_direct"];
  const keys = Object.keys(bucket).filter((key): key is BucketKey => key in bucket);
  const key = keys.find((candidate) => bucketStream(bucket[candidate]) === stream);
  return (key === undefined ? undefined : UPGRADE_FLAGS[key]) ?? [];
}

/** Enables the missing flags. Throws if the broker rejects the update or a flag is still off afterwards. */
export async function upgradeStreams(nc: NatsConnection, space: string, steps: readonly Drift[]): Promise<void> {
  const upgrades = steps.filter((step) => isUpgrade(space, step));
  for (const stream of new Set(upgrades.map((step) => step.stream))) {
    const fields = upgrades.filter((step) => step.stream === stream).map(({ field }) => field);
    const { config } = await streamState(nc, stream);
    const enabled = Object.fromEntries(fields.map((field) => [field, true]));
    await apiRequest(nc, jsApi.streamUpdate(stream), `upgrade ${stream}`, { ...config, ...enabled });
    const { config: updated } = await streamState(nc, stream);
    const disabledField = fields.find((field) => updated[field] !== true);
    if (disabledField === undefined) continue;
    throw new CotalError(
      ErrorCode.Conflict,
      `cannot upgrade ${stream}: ${disabledField} is still disabled after the update`,
      {
        outcome: Outcome.Unknown,
        next: "stop any services of another version, then restart",
      },
    );
  }
}

/**
 * Turns on the settings that the streams of earlier releases lack. Drift is a difference between a stream's actual and
 * required configuration. The auth service also does this for the ledger's streams, because the provisioner cannot start
 * its migrations until the auth service serves.
 *
 * Invariants
 * 1. Only the `upgradedSettings` change, from off to on. That touches no messages (a fact's subject never had more than
 *    one) and cannot be undone. Any other drift remains.
 * 2. It is safe to run repeatedly and concurrently, because every run sets the same values.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Json } from "../../core/broker/api.ts";
import { administer } from "../../core/broker/admin.ts";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { bucketStream, spaceNames } from "../../core/contract/names.ts";
import { type Drift, streamState } from "../../core/broker/streams/ensure.ts";
import type { StreamSettings } from "../../core/broker/streams/resources.ts";

type Field = keyof StreamSettings;

/** The settings that earlier versions left off, by stream. */
function upgradedSettings(space: string): ReadonlyMap<string, readonly Field[]> {
  const { bucket, dlv, epf, wfj } = spaceNames(space);
  return new Map<string, readonly Field[]>([
    // Members read their copies of posts in pages, which needs direct gets.
    [dlv, ["allow_direct"]],
    // Old rows and facts are removed by overwriting them with a marker that has a TTL, never deleted by sequence.
    [bucketStream(bucket.auth), ["allow_msg_ttl", "deny_delete"]],
    [bucketStream(bucket.records), ["allow_msg_ttl"]],
    [bucketStream(bucket.admission), ["allow_msg_ttl"]],
    [bucketStream(bucket.workflow), ["allow_msg_ttl"]],
    [epf, ["allow_msg_ttl", "max_msgs_per_subject"]],
    // A workflow host stores many runs' records in one batch.
    [wfj, ["allow_atomic"]],
  ]);
}

/** Whether the drift comes from an earlier version and can be fixed in place. */
export function isUpgrade(space: string, { stream, field, expected, found }: Drift): boolean {
  const isOff = expected === true ? found === false || found === undefined : expected === 1 && found === -1;
  return (
    isOff &&
    upgradedSettings(space)
      .get(stream)
      ?.some((candidate) => candidate === field) === true
  );
}

/** Enables the missing settings. Throws if the broker rejects the update or one is still off afterwards. */
export async function upgradeStreams(nc: NatsConnection, space: string, steps: readonly Drift[]): Promise<void> {
  const upgrades = steps.filter((step) => isUpgrade(space, step));
  for (const stream of new Set(upgrades.map((step) => step.stream))) {
    const changes = upgrades.filter((step) => step.stream === stream);
    const enabled = Object.fromEntries(changes.map(({ field, expected }) => [field, expected]));
    await administer(nc, `upgrade ${stream}`, ({ streams }) => streams.update(stream, enabled));
    const updated: Json = (await streamState(nc, stream)).config;
    const disabledField = changes.find(({ field, expected }) => updated[field] !== expected)?.field;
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

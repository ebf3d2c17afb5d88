/**
 * Creates a space's streams, buckets, settings and channel defaults.
 *
 * Existing resources and their limits are left unchanged (§8). Differences from the required configuration are returned
 * as drift.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { findSettings, parseSettings } from "../../shared/daemon/space-settings.ts";
import {
  type EnsureStreamsResult,
  ensureStreams,
  streamState,
  verifyStreams,
} from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import type { Writer } from "../../shared/core/broker/storage/write.ts";
import { canonicalDigest } from "../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { OPEN_OWNER, dotForm, parseDotForm } from "../../shared/core/contract/principals.ts";
import { DEFAULTS_KEY, SPACE_KEY } from "../../shared/messaging/contract/channel-config.ts";
import { type AuthMode, DEFAULT_LIMITS, type SpaceSettings } from "../../shared/core/contract/space-settings.ts";
import { describeLoss } from "../../shared/spaces/stream-record.ts";
import { firstStreams } from "../../shared/spaces/migrations/first-streams.ts";
import { spaceVersion } from "../../shared/daemon/migrations/space-version.ts";
import { DATA_VERSIONS } from "../../shared/daemon/migrations/versions.ts";

export type SetupOptions = {
  readonly space: string;
  readonly auth: AuthMode;
  readonly replicas: 1 | 3;
  /** The provisioner's own principal, dot-form. */
  readonly principal: string;
};

export type StreamHistory = {
  /** The streams that the space is known to have had. */
  readonly recorded: readonly string[];
  readonly onLost?: ((count: number) => void) | undefined;
};

/**
 * Creates the streams that the space has never had. If one that it had is missing, it creates nothing and throws.
 * Safe to run in several processes at once.
 */
export async function setUpStreams(
  nc: NatsConnection,
  space: string,
  replicas: 1 | 3,
  { recorded, onLost }: StreamHistory = { recorded: [] },
): Promise<EnsureStreamsResult> {
  const specs = spaceStreams(space, { replicas });
  const known = recorded.length > 0 ? recorded : await inferStreams(nc, space);
  const drift = await verifyStreams(
    nc,
    specs.filter(({ name }) => known.includes(name)),
  );
  const lost = drift.filter(({ field }) => field === "stream").map(({ stream }) => stream);
  onLost?.(lost.length);
  if (lost.length > 0) {
    const { message, next } = describeLoss(space, lost);
    throw notExecuted(ErrorCode.FailedPrecondition, message, next);
  }
  const added = await ensureStreams(
    nc,
    specs.filter(({ name }) => !known.includes(name)),
  );
  return { created: added.created, drift: [...drift, ...added.drift] };
}

/** Without a record, the settings show that a set-up was completed, because they are written after the streams. */
async function inferStreams(nc: NatsConnection, space: string): Promise<string[]> {
  return (await findSettings(nc, space)) === undefined ? [] : firstStreams(space);
}

/** Creates the settings and channel defaults. Later calls only update the list of daemons. */
export async function setUpSettings(nc: NatsConnection, writer: Writer, options: SetupOptions): Promise<SpaceSettings> {
  const context = { store: nc, space: options.space, writer };
  const channels = bucketOf(context, "channels");
  // A new space has nothing to migrate. One that has only lost its settings still has records.
  const isNew =
    (await channels.get(SPACE_KEY)) === undefined &&
    (await streamState(nc, bucketOf(context, "records").stream)).lastSeq === 0;
  if (isNew) await spaceVersion(context).writeVersion(DATA_VERSIONS.space);
  await channels.update(DEFAULTS_KEY, (current) => (current === undefined ? { deliveryClass: "durable" } : undefined));
  await channels.update(SPACE_KEY, (current) => nextSettings(current, options));
  return parseSettings((await channels.get(SPACE_KEY))?.value);
}

function nextSettings(current: unknown, options: SetupOptions): SpaceSettings | undefined {
  const { space, auth, replicas, principal } = options;
  const fresh: SpaceSettings = {
    v: 1,
    space,
    auth,
    reads: "mediated",
    replicas,
    groups: 1,
    daemons: daemonsOf(principal),
    limits: DEFAULT_LIMITS,
  };
  if (current === undefined) return fresh;
  const settings = parseSettings(current);
  if (settings.auth !== auth) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `the space has auth mode ${settings.auth}, but was started as ${auth}`,
      `start it as ${settings.auth}, or use another space or state directory`,
    );
  }
  const daemons = { ...settings.daemons, ...daemonsOf(principal) };
  if (auth === "open" || canonicalDigest(daemons) === canonicalDigest(settings.daemons)) return undefined;
  return { ...settings, daemons };
}

/** The principals that clients trust as daemons. All belong to the space's system owner. */
function daemonsOf(principal: string): SpaceSettings["daemons"] {
  const me = parseDotForm(principal);
  const delivery =
    me === undefined || me.owner === OPEN_OWNER ? {} : { delivery: dotForm({ ...me, actor: "delivery" }) };
  return { provisioner: principal, ...delivery };
}

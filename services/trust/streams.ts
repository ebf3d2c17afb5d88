/**
 * Creates a space's streams and records them. The provisioner cannot keep that record, because in a container it can
 * write nothing but the broker's store.
 *
 * Invariants
 * 1. A stream is recorded after it exists, and before a new space is published. An interrupted set-up is therefore
 *    completed by the next run, and no daemon has used the space meanwhile.
 * 2. Set-up creates nothing while a recorded stream is missing.
 * 3. If a cluster's replica count is unknown here, the provisioner creates the streams, and the next run records them.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { retry } from "../../shared/core/async/retry.ts";
import { ensureStreams } from "../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { isUnreachable } from "../../shared/core/contract/errors.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { type Recreated, existingReplicas, recreateStreams } from "../../shared/spaces/recreate-streams.ts";
import { findMissingStreams, readStreamRecord, recordStreams, streamNames } from "../../shared/spaces/stream-record.ts";
import type { SpaceTrust } from "./space-trust.ts";
import { withStoreConnection } from "./store-connection.ts";

const SINGLE_WAIT_MS = 15_000;
/** A new cluster elects a leader for itself and for each stream, which takes long on a busy machine. */
const CLUSTER_WAIT_MS = 180_000;

export type Broker = { readonly server: string; readonly serverCount: number };

/** Call it before any key folder is published. Returns false if some streams are not recorded yet. */
export async function setUpStreams(state: string, trust: SpaceTrust, broker: Broker): Promise<boolean> {
  const { space } = trust;
  const folder = trustPaths(state).provisioner(space);
  // If a published space has lost its record, no missing stream may be taken for a new one.
  const isPublished = storedAuthMode(state, space) !== undefined;
  const recorded = readStreamRecord(folder) ?? (isPublished ? streamNames(space) : []);
  recordStreams(folder, recorded);
  const unrecorded = streamNames(space).filter((name) => !recorded.includes(name));
  if (unrecorded.length === 0) return true;
  const configured = configuredReplicas(broker);
  if (configured === undefined && !isPublished) return false;
  return withStore(broker, trust, async (nc) => {
    const missing = await findMissingStreams(nc, space);
    if (missing.some((name) => recorded.includes(name))) return false;
    const replicas = (await existingReplicas(nc, space, missing)) ?? configured;
    if (replicas === undefined) return false;
    await ensureStreams(
      nc,
      spaceStreams(space, { replicas }).filter(({ name }) => missing.includes(name)),
    );
    recordStreams(folder, unrecorded);
    return true;
  });
}

export function recreateLostStreams(trust: SpaceTrust, broker: Broker, names: readonly string[]): Promise<Recreated> {
  return withStore(broker, trust, (nc) => recreateStreams(nc, trust.space, names, configuredReplicas(broker) ?? 3));
}

/** Reads the setting as the provisioner does. */
function configuredReplicas({ serverCount }: Broker): 1 | 3 | undefined {
  const setting = process.env["COTAL_REPLICAS"] ?? "";
  if (setting !== "") return setting === "3" ? 3 : 1;
  return serverCount === 1 ? 1 : undefined;
}

/** `run` is repeated while JetStream is unavailable. */
function withStore<T>(broker: Broker, trust: SpaceTrust, run: (nc: NatsConnection) => Promise<T>): Promise<T> {
  const timeoutMs = broker.serverCount === 1 ? SINGLE_WAIT_MS : CLUSTER_WAIT_MS;
  return withStoreConnection(broker.server, trust, "stream-creator", ({ nc }) =>
    retry({ retryIf: isUnreachable, delay: 250, timeoutMs }, () => run(nc)),
  );
}

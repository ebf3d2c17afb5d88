/**
 * Finds streams that do not answer or have lost a replica. A cluster keeps working with one server stopped, cut off or
 * out of disk space, so no other check fails until a second server does.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { StreamInfo, PeerInfo } from "@nats-io/jetstream";
import { isReplicaSilent } from "../../shared/core/broker/cluster/replicas.ts";
import { streamSetup } from "../../shared/core/broker/streams/ensure.ts";
import { ApiCode, unlessMissing } from "../../shared/core/broker/errors.ts";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { pause } from "../../shared/core/async/wait.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import type { Metrics } from "../../shared/daemon/process/metrics.ts";

export type StreamHealth = {
  readonly isAvailable: boolean;
  /** True if the stream does not exist. */
  readonly isAbsent?: boolean;
  /** The names of the servers whose replicas are out of contact with the leader. */
  readonly missing: readonly string[];
  /** The names of the other servers that lack many messages, as one does while it copies them after a restart. */
  readonly behind: readonly string[];
};
export type StreamHealthListener = (streams: readonly StreamHealth[]) => void;

const SAMPLE_MS = 15_000;
/** A single broker has no replica to lose, and other checks notice if it stops. */
const SINGLE_BROKER_SAMPLE_MS = pollInterval(45_000);
const MAX_SILENCE_MS = 10_000;
/** A working replica of a busy stream is often a few messages behind. */
const MAX_LAG = 100;

const isMissing = (replica: PeerInfo): boolean => isReplicaSilent(replica, MAX_SILENCE_MS);
const isBehind = (replica: PeerInfo): boolean => !isMissing(replica) && (replica.lag ?? 0) > MAX_LAG;

const UNAVAILABLE: StreamHealth = { isAvailable: false, missing: [], behind: [] };

/** Interprets a `STREAM.INFO` response. */
export function streamHealth({ cluster }: Pick<StreamInfo, "cluster">): StreamHealth {
  const { leader, replicas = [] } = cluster ?? {};
  if (replicas.length > 0 && !leader) return UNAVAILABLE;
  return {
    isAvailable: true,
    missing: replicas.filter(isMissing).map(({ name }) => name),
    behind: replicas.filter(isBehind).map(({ name }) => name),
  };
}

/** Counts the unavailable streams, unless all are. One that has a leader shows that a majority of servers is working. */
export function countStopped(streams: readonly StreamHealth[]): number {
  if (!streams.some(({ isAvailable }) => isAvailable)) return 0;
  return streams.filter(({ isAvailable, isAbsent }) => !isAvailable && !isAbsent).length;
}

/** Never rejects. */
export function readStreamHealth(store: NatsConnection, space: string): Promise<(StreamHealth & { name: string })[]> {
  return Promise.all(
    // Only the names are used, so the replica count does not matter.
    spaceStreams(space, { replicas: 1 }).map(({ name }) =>
      unlessMissing(ApiCode.StreamNotFound, streamSetup(store, name))
        .then((info) => (info === undefined ? { ...UNAVAILABLE, isAbsent: true } : streamHealth(info)))
        .catch(() => UNAVAILABLE)
        .then((health) => ({ ...health, name })),
    ),
  );
}

/** Samples until `signal` aborts. It first reports no problems, because the provisioner has just read every stream. */
export async function watchStreamHealth(
  { store, space }: { readonly store: NatsConnection; readonly space: string },
  report: StreamHealthListener,
  signal: AbortSignal,
): Promise<void> {
  let streams: StreamHealth[] = [];
  while (!signal.aborted) {
    report(streams);
    await pause(store.info?.cluster === undefined ? SINGLE_BROKER_SAMPLE_MS : SAMPLE_MS, signal);
    if (!signal.aborted) streams = await readStreamHealth(store, space);
  }
}

type StreamHooks = { readonly onStreamHealth: StreamHealthListener; readonly onLostStreams: (count: number) => void };

export function streamHealthMetric(metrics: Metrics): (space: string) => StreamHooks {
  const gauge = metrics.gauge({
    name: `${metrics.prefix}unhealthy_streams`,
    help: "Streams and buckets that are `unavailable`, or `degraded` because a replica is missing.",
    labels: ["space", "state"],
  });
  const stopped = metrics.gauge({
    name: `${metrics.prefix}stopped_streams`,
    help: "Streams and buckets that are unavailable while others of the space work.",
    labels: ["space"],
  });
  const copying = metrics.gauge({
    name: `${metrics.prefix}copying_streams`,
    help: "Streams and buckets with a replica that is still copying messages, as after a broker's restart.",
    labels: ["space"],
  });
  const lost = metrics.gauge({
    name: `${metrics.prefix}lost_streams`,
    help: "Streams and buckets that the space has had, but that the broker no longer has.",
    labels: ["space"],
  });
  return (space) => ({
    onLostStreams: (count) => lost.set({ space }, count),
    onStreamHealth: (streams) => {
      lost.set({ space }, streams.filter(({ isAbsent }) => isAbsent).length);
      stopped.set({ space }, countStopped(streams));
      copying.set({ space }, streams.filter(({ behind }) => behind.length > 0).length);
      gauge.set({ space, state: "unavailable" }, streams.filter(({ isAvailable }) => !isAvailable).length);
      gauge.set({ space, state: "degraded" }, streams.filter(({ missing }) => missing.length > 0).length);
    },
  });
}

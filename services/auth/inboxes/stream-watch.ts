/**
 * Follows which brokers have a working replica of a stream, as the stream's leader sees them. A consumer reads its own
 * broker's replica, so it is useless on a broker that is stopped, frozen, cut off or out of disk space.
 */
import type { StreamInfo } from "@nats-io/jetstream";
import { isReplicaSilent } from "../../../shared/core/broker/cluster/replicas.ts";

const MAX_SILENCE_MS = 3000;
/** A broker that returns sooner keeps its consumers, and nothing is repeated. */
export const LOST_AFTER_MS = 4000;

export class StreamWatch {
  lastSeq = 0;
  /** The broker's clock at the last observation, in epoch milliseconds. */
  atMs = 0;
  /** Empty on a single broker. */
  working: readonly string[] = [];
  /** Whether every replica works. Only then can a consumer safely change its replicas. */
  isComplete = false;
  #observedAt = 0;
  readonly #silentSince = new Map<string, number>();

  /** Takes an answer of the leader. `holders` are the brokers that have consumers, and `now` is monotonic. */
  observe({ state, config, cluster, ts }: StreamInfo, holders: Iterable<string>, now: number): void {
    const followers = (cluster?.replicas ?? [])
      .filter((peer) => !isReplicaSilent(peer, MAX_SILENCE_MS))
      .map(({ name }) => name);
    this.lastSeq = state.last_seq;
    this.atMs = Date.parse(String(ts));
    this.working = cluster?.leader === undefined ? [] : [cluster.leader, ...followers];
    this.isComplete = followers.length + 1 >= config.num_replicas;
    this.#observedAt = now;
    for (const broker of this.working) this.#silentSince.delete(broker);
    for (const broker of holders) {
      if (!this.working.includes(broker) && !this.#silentSince.has(broker)) this.#silentSince.set(broker, now);
    }
    // A leader that is itself cut off answers for a few more seconds, and hears none of the healthy brokers.
    const hasMajority = (followers.length + 1) * 2 > config.num_replicas;
    if (!hasMajority) for (const broker of this.#silentSince.keys()) this.#silentSince.set(broker, now);
  }

  isSilent(broker: string | undefined): boolean {
    return broker !== undefined && this.#silentSince.has(broker);
  }

  isLost(broker: string | undefined): boolean {
    const since = broker === undefined ? undefined : this.#silentSince.get(broker);
    return since !== undefined && this.#observedAt - since >= LOST_AFTER_MS;
  }
}

/**
 * Accepts the state of a stream or a consumer only from its leader.
 *
 * A cluster's server that is starting, or has lost its disk, can answer before the leader does. Its answer has the right
 * configuration, but its sequences and counts are old or zero. That looks like an inbox that has delivered nothing, or
 * like a stream that has lost its messages. Once the server has heard from the leader, its answer even names it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { retry } from "../async/retry.ts";
import { type CotalError, ErrorCode, notExecuted } from "../contract/errors.ts";
import { asObject } from "./api.ts";

type Answer = { readonly cluster?: unknown; readonly config?: unknown };

const RETRY_DELAY_MS = 250;
const ATTEMPTS_WITHOUT_LEADER = 12;
/** The server that was chosen as the first leader answers for ten seconds, even if another has taken over. */
const ATTEMPTS_WITH_LEADER = 48;

const namesLeader = ({ cluster }: Answer): boolean => Boolean(asObject(cluster)?.["leader"]);

export function isFromLeader(nc: NatsConnection, answer: Answer): boolean {
  // A single broker has no leaders, and accepts clients only after it has loaded its state.
  if (nc.info?.cluster === undefined) return true;
  const cluster = asObject(answer.cluster);
  // A server that is stopping a replica reports no Raft group, and names itself.
  const isReplicated = cluster?.["raft_group"] !== undefined || Number(asObject(answer.config)?.["num_replicas"]) > 1;
  // Only the leader reports since when it leads, and only after it has applied the whole log.
  return isReplicated ? cluster?.["leader_since"] !== undefined : namesLeader(answer);
}

/**
 * Repeats `ask` until the leader answers. Throws `unavailable` after about three seconds without a leader, or twelve in
 * which a replica answers for it. `name` is that of the stream or consumer.
 */
export function leaderAnswer<T extends Answer>(nc: NatsConnection, name: string, ask: () => Promise<T>): Promise<T> {
  return retry<T>({ delay: RETRY_DELAY_MS, until: (each) => isFromLeader(nc, each) }, async (retries) => {
    const each = await ask();
    const attempts = namesLeader(each) ? ATTEMPTS_WITH_LEADER : ATTEMPTS_WITHOUT_LEADER;
    if (retries + 1 >= attempts && !isFromLeader(nc, each)) throw noLeaderError(name);
    return each;
  });
}

export const noLeaderError = (name: string): CotalError =>
  notExecuted(ErrorCode.Unavailable, `${name} has no leader`, "try again when every server in the cluster is up");

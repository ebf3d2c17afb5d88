/**
 * Accepts the state of a stream or a consumer only from its leader.
 *
 * A cluster's server that is starting, or has lost its disk, can answer before the leader does. Its answer has the right
 * configuration, but its sequences and counts are old or zero. That looks like an inbox that has delivered nothing, or
 * like a stream that has lost its messages. If the server hears from the leader just then, the answer names it.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { retry } from "../async/retry.ts";
import { type CotalError, ErrorCode, notExecuted } from "../contract/errors.ts";
import { asObject } from "./api.ts";

type Answer = { readonly cluster?: unknown; readonly config?: unknown; readonly error?: unknown };

const RETRIES = { attempts: 12, delay: 250 };

export function isFromLeader(nc: NatsConnection, answer: Answer): boolean {
  // A single broker has no leaders, and accepts clients only after it has loaded its state.
  if (nc.info?.cluster === undefined) return true;
  const cluster = asObject(answer.cluster);
  // A server that is stopping a replica reports no Raft group, and names itself.
  const isReplicated = cluster?.["raft_group"] !== undefined || Number(asObject(answer.config)?.["num_replicas"]) > 1;
  // Only the leader reports since when it leads, and only after it has applied the whole log.
  return isReplicated ? cluster?.["leader_since"] !== undefined : Boolean(cluster?.["leader"]);
}

/**
 * Repeats `ask` for about three seconds, and then throws `unavailable`. `name` is that of the stream or consumer. An
 * answer that reports an error has no state, and is returned at once.
 */
export async function leaderAnswer<T extends Answer>(
  nc: NatsConnection,
  name: string,
  ask: () => Promise<T>,
): Promise<T> {
  const isFinal = (answer: T): boolean => answer.error !== undefined || isFromLeader(nc, answer);
  const answer = await retry<T>({ ...RETRIES, until: isFinal }, ask);
  if (!isFinal(answer)) throw noLeaderError(name);
  return answer;
}

export const noLeaderError = (name: string): CotalError =>
  notExecuted(ErrorCode.Unavailable, `${name} has no leader`, "try again when every server in the cluster is up");

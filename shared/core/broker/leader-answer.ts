/**
 * Accepts the state of a stream or a consumer only if the answer names a leader.
 *
 * A cluster's server that is starting, or has lost its disk, can answer before the leader does. Its answer has the right
 * configuration, no leader, and zero for every sequence and count. That looks like an inbox that has delivered nothing,
 * or like an empty stream.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { retry } from "../async/retry.ts";
import { type CotalError, ErrorCode, notExecuted } from "../contract/errors.ts";
import { asObject } from "./api.ts";

type Answer = { readonly cluster?: unknown };

const RETRIES = { attempts: 12, delay: 250 };

/** A single broker has no leaders, and accepts clients only after it has loaded its state. */
export const isLeaderless = (nc: NatsConnection, { cluster }: Answer): boolean =>
  nc.info?.cluster !== undefined && !asObject(cluster)?.["leader"];

/** Repeats `ask` for about three seconds, and then throws `unavailable`. `name` is that of the stream or consumer. */
export async function leaderAnswer<T extends Answer>(
  nc: NatsConnection,
  name: string,
  ask: () => Promise<T>,
): Promise<T> {
  const answer = await retry<T>({ ...RETRIES, until: (each) => !isLeaderless(nc, each) }, ask);
  if (isLeaderless(nc, answer)) throw noLeaderError(name);
  return answer;
}

export const noLeaderError = (name: string): CotalError =>
  notExecuted(ErrorCode.Unavailable, `${name} has no leader`, "try again when every server in the cluster is up");

/** Counts or reads a stream's messages with a short-lived consumer, for a caller that cannot use a direct get. */
import { randomBytes } from "node:crypto";
import type { ConsumerInfo } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";
import { generateNonce } from "../../contract/principals.ts";
import { administer } from "../admin.ts";

/** A time in epoch milliseconds, or a sequence. */
type CountStart = { readonly sinceMs: number } | { readonly fromSeq: number };

const PREFIX = "count_";

export const isCountingConsumer = (name: string): boolean => name.startsWith(PREFIX);

export async function consumerCount(
  nc: NatsConnection,
  stream: string,
  filter: string,
  start: CountStart,
): Promise<number> {
  return (await addTemporaryConsumer(nc, stream, filter, start)).num_pending;
}

/** The broker removes it once it has been idle for `idleMs`. */
export function addTemporaryConsumer(
  nc: NatsConnection,
  stream: string,
  filter: string,
  start: CountStart,
  idleMs = 1000,
): Promise<ConsumerInfo> {
  const position =
    "fromSeq" in start
      ? ({ deliver_policy: "by_start_sequence", opt_start_seq: start.fromSeq } as const)
      : ({ deliver_policy: "by_start_time", opt_start_time: new Date(start.sinceMs).toISOString() } as const);
  const config = {
    name: `${PREFIX}${generateNonce(randomBytes)}`,
    filter_subject: filter,
    ...position,
    ack_policy: "none",
    mem_storage: true,
    num_replicas: 1,
    inactive_threshold: idleMs * 1e6,
  } as const;
  return administer(nc, `count messages in ${stream}`, ({ consumers }) => consumers.add(stream, config));
}

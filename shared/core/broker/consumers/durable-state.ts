/**
 * Reads how far a durable has got in delivering messages and receiving their acks.
 *
 * The ack floor also advances when a stream limit removes an unread message (observed on 2.14), and `settledAt` may be
 * the time of such a removal. So a message at or below `floorSeq` is known to be acknowledged only if still stored.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { ConsumerInfo } from "@nats-io/jetstream";
import { administer } from "../admin.ts";
import type { Json } from "../api.ts";
import { ApiCode, unlessMissing } from "../errors.ts";
import { leaderAnswer } from "../leader-answer.ts";

export type DurableState = {
  readonly name: string;
  readonly config: Json;
  readonly openPulls: number;
  /** Number of deliveries since the durable was created or reset. */
  readonly deliveries: number;
  /** Not yet delivered. */
  readonly pending: number;
  readonly unacked: number;
  /** Unacknowledged and delivered more than once. */
  readonly redelivered: number;
  /** The configured start sequence. For an inbox that has slept, this and `createdAt` are those of its first consumer. */
  readonly startSeq: number;
  /** Epoch milliseconds. */
  readonly createdAt: number;
  /** Messages above this sequence have not been delivered. */
  readonly deliveredSeq: number;
  /** The ack floor. Messages up to this sequence are settled: acknowledged, terminated or removed. */
  readonly floorSeq: number;
  /** True if no message above `floorSeq` is settled. */
  readonly isInOrder: boolean;
  /** Last delivery and last ack, in epoch milliseconds. `undefined` if none since the broker loaded the durable. */
  readonly deliveredAt: number | undefined;
  readonly settledAt: number | undefined;
};

/** Returns `undefined` if the durable does not exist. Throws `unavailable` while it has no leader. */
export async function durableState(
  nc: NatsConnection,
  stream: string,
  name: string,
): Promise<DurableState | undefined> {
  const info = await unlessMissing(ApiCode.ConsumerNotFound, consumerInfo(nc, stream, name));
  return info && stateOf(info);
}

export const consumerInfo = (nc: NatsConnection, stream: string, name: string): Promise<ConsumerInfo> =>
  leaderAnswer(nc, `${name} of ${stream}`, () => requestInfo(nc, stream, name));

/** What every server knows of a consumer, even one without a leader. Returns `undefined` if it does not exist. */
export const consumerDefinition = (
  nc: NatsConnection,
  stream: string,
  name: string,
): Promise<Pick<ConsumerInfo, "config" | "created"> | undefined> =>
  unlessMissing(ApiCode.ConsumerNotFound, requestInfo(nc, stream, name));

const requestInfo = (nc: NatsConnection, stream: string, name: string): Promise<ConsumerInfo> =>
  administer(nc, `inspect consumer ${name}`, ({ consumers }) => consumers.info(stream, name));

/** Where this consumer itself began. Unlike `startSeq`, it changes when an inbox wakes. */
export const ownStartSeq = ({ config }: Pick<DurableState, "config">): number => Number(config["opt_start_seq"] ?? 1);

type Origin = Pick<DurableState, "startSeq" | "createdAt">;

const ORIGIN_START = "ai.cotal.start-seq";
const ORIGIN_TIME = "ai.cotal.created-at";

/** The metadata of a consumer that continues a deleted one, which had settled everything before the new start. */
export const originMetadata = ({ startSeq, createdAt }: Origin): Record<string, string> => ({
  [ORIGIN_START]: String(startSeq),
  [ORIGIN_TIME]: String(createdAt),
});

export function stateOf({ name, config, created, delivered, ack_floor: floor, ...counts }: ConsumerInfo): DurableState {
  const { opt_start_seq: ownStart = 1, metadata = {} } = config;
  const settledEarlier = ORIGIN_START in metadata ? Math.min(ownStart - 1, delivered.stream_seq) : 0;
  return {
    name,
    config,
    openPulls: counts.num_waiting,
    deliveries: delivered.consumer_seq,
    pending: counts.num_pending,
    unacked: counts.num_ack_pending,
    redelivered: counts.num_redelivered,
    startSeq: Number(metadata[ORIGIN_START] ?? ownStart),
    createdAt: Number(metadata[ORIGIN_TIME] ?? Date.parse(created)),
    deliveredSeq: delivered.stream_seq,
    floorSeq: Math.max(floor.stream_seq, settledEarlier),
    isInOrder: delivered.consumer_seq - floor.consumer_seq === counts.num_ack_pending,
    deliveredAt: parseTime(delivered.last_active),
    settledAt: parseTime(floor.last_active),
  };
}

/** The library declares these times as numbers, but the broker sends text. */
const parseTime = (time: unknown): number | undefined => (typeof time === "string" ? Date.parse(time) : undefined);

/**
 * Reads how far a durable has got in delivering messages and receiving their acks.
 *
 * The ack floor also advances when a stream limit removes an unread message (observed on 2.14), and `settledAt` may be
 * the time of such a removal. So a message at or below `floorSeq` is known to be acknowledged only if still stored.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { jsApi } from "../../contract/broker-subjects.ts";
import { type Json, apiRequest, numberIn, objectIn } from "../api.ts";
import { ApiCode, apiNumber } from "../errors.ts";

export type DurableState = {
  /** Not yet delivered. */
  readonly pending: number;
  readonly unacked: number;
  /** Unacknowledged and delivered more than once. */
  readonly redelivered: number;
  /** The configured start sequence. */
  readonly startSeq: number;
  /** Epoch milliseconds. */
  readonly createdAt: number;
  /** Messages above this sequence have not been delivered. */
  readonly deliveredSeq: number;
  /** The ack floor. Messages up to this sequence are settled: acknowledged, terminated or removed. */
  readonly floorSeq: number;
  /** True if no message above `floorSeq` is settled. */
  readonly isInOrder: boolean;
  /** Last delivery and last ack, in epoch milliseconds. Omitted if none since the broker loaded the durable. */
  readonly deliveredAt?: number;
  readonly settledAt?: number;
};

/** Returns `undefined` if the durable does not exist. */
export async function durableState(
  nc: NatsConnection,
  stream: string,
  name: string,
): Promise<DurableState | undefined> {
  let info: Json;
  try {
    info = await apiRequest(nc, jsApi.consumerInfo(stream, name), `read info of consumer ${name}`);
  } catch (error) {
    if (apiNumber(error) === ApiCode.ConsumerNotFound) return undefined;
    throw error;
  }
  const [delivered, floor] = [objectIn(info, "delivered"), objectIn(info, "ack_floor")];
  const start = objectIn(info, "config")["opt_start_seq"];
  const unacknowledged = numberIn(info, "num_ack_pending");
  return {
    pending: numberIn(info, "num_pending"),
    unacked: unacknowledged,
    redelivered: numberIn(info, "num_redelivered"),
    startSeq: typeof start === "number" ? start : 1,
    createdAt: Date.parse(String(info["created"])),
    deliveredSeq: numberIn(delivered, "stream_seq"),
    floorSeq: numberIn(floor, "stream_seq"),
    isInOrder: numberIn(delivered, "consumer_seq") - numberIn(floor, "consumer_seq") === unacknowledged,
    ...lastActive("deliveredAt", delivered),
    ...lastActive("settledAt", floor),
  };
}

function lastActive<Name extends "deliveredAt" | "settledAt">(name: Name, { last_active: at }: Json) {
  return typeof at === "string" ? ({ [name]: Date.parse(at) } as { readonly [N in Name]: number }) : {};
}

/** Lists a stream's consumers. If one has no leader, throws `unavailable` instead of returning a partial list. */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { jsApi } from "../../contract/broker-subjects.ts";
import { CotalError, ErrorCode, Outcome } from "../../contract/errors.ts";
import { type Json, apiRequest } from "../api.ts";

const Info = z.looseObject({
  name: z.string(),
  created: z.string(),
  config: z.record(z.string(), z.unknown()),
  delivered: z.looseObject({ stream_seq: z.number(), consumer_seq: z.number(), last_active: z.string().optional() }),
  ack_floor: z.looseObject({ stream_seq: z.number() }),
  num_ack_pending: z.number(),
  num_redelivered: z.number(),
  num_waiting: z.number(),
  num_pending: z.number(),
});

/** All sequences are stream sequences. */
export type ConsumerState = {
  readonly name: string;
  readonly config: Json;
  /** Epoch milliseconds. */
  readonly createdAt: number;
  /** Number of deliveries since the consumer was created or reset. */
  readonly deliveries: number;
  /** Everything up to here is acknowledged. */
  readonly ackFloor: number;
  readonly delivered: number;
  /** Epoch milliseconds of the last delivery; `undefined` before the first. */
  readonly lastActive: number | undefined;
  readonly unacked: number;
  readonly redelivered: number;
  readonly openPulls: number;
  /** Not yet delivered. */
  readonly pending: number;
};

const Page = z.looseObject({
  total: z.number(),
  consumers: z.array(Info).nullish(),
  missing: z.array(z.string()).nullish(),
});

export async function* consumersOf(nc: NatsConnection, stream: string): AsyncGenerator<ConsumerState> {
  for (let offset = 0; ;) {
    const answer = await apiRequest(nc, jsApi.consumerList(stream), `list the durables of ${stream}`, { offset });
    const { total, consumers, missing } = Page.parse(answer);
    if ((missing?.length ?? 0) > 0) throw noLeaderError(stream, missing?.[0] ?? "");
    const page = consumers ?? [];
    for (const info of page) yield stateOf(info);
    offset += page.length;
    if (page.length === 0 || offset >= total) return;
  }
}

const NamesPage = z.looseObject({ total: z.number(), consumers: z.array(z.string()).nullish() });

/** Only the names, which is much cheaper: the broker does not have to query each consumer. */
export async function* consumerNames(nc: NatsConnection, stream: string): AsyncGenerator<string> {
  for (let offset = 0; ;) {
    const reply = await apiRequest(nc, jsApi.consumerNames(stream), `list the consumers of ${stream}`, { offset });
    const { total, consumers } = NamesPage.parse(reply);
    const names = consumers ?? [];
    yield* names;
    offset += names.length;
    if (names.length === 0 || offset >= total) return;
  }
}

function stateOf(info: z.infer<typeof Info>): ConsumerState {
  const active = info.delivered.last_active;
  return {
    name: info.name,
    config: info.config,
    createdAt: Date.parse(info.created),
    deliveries: info.delivered.consumer_seq,
    ackFloor: info.ack_floor.stream_seq,
    delivered: info.delivered.stream_seq,
    lastActive: active === undefined ? undefined : Date.parse(active),
    unacked: info.num_ack_pending,
    redelivered: info.num_redelivered,
    openPulls: info.num_waiting,
    pending: info.num_pending,
  };
}

function noLeaderError(stream: string, name: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `${name} of ${stream} has no leader`, {
    outcome: Outcome.NotExecuted,
    next: "try again when every server in the cluster is up",
  });
}

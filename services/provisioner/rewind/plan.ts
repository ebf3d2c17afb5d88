/**
 * Plans the repair of durable consumers after a rollback, in which a stream loses its newest messages and reuses their
 * sequences. A consumer that had already passed those sequences would skip the new messages.
 *
 * nats-server 2.14 rewinds most consumers when it starts. It misses replicated ones and, if the stream lost every
 * message, those that have a start sequence and have never delivered anything.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import type { DurableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { administer } from "../../../shared/core/broker/admin.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { isLater } from "../../../shared/core/broker/storage/rollback.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import type { SpaceContext } from "../context.ts";
import { recordWriterConsumer } from "../endpoints/consumers.ts";

export type SpaceStore = Pick<SpaceContext, "space" | "store" | "names" | "subjects">;

/** `consumer` is at sequence `from` and must resume after `to`. */
export const Rewind = z.object({ stream: z.string(), consumer: z.string(), from: z.number(), to: z.number() });
export type Rewind = z.infer<typeof Rewind>;

/** A replica can deliver a message slightly before the stream's leader has stored it. */
const LEADER_LAG_MS = 250;
const PROBE_TTL_NS = 1e9;

export const consumedStreams = ({ names }: SpaceStore): string[] => [
  names.dm, // Direct messages
  names.dlv, // Members' copies of posts
  names.task, // Role requests
  names.epr, // Endpoint instances' status reports
  names.epj, // Submissions
  names.epf, // Facts: decisions and results of submissions
  names.epw, // Work pool items
];

/** Returns the durables that need a rewind: they are past the end of the stream, or have skipped its first message. */
export async function staleConsumers({ space, store, names }: SpaceStore, stream: string): Promise<DurableState[]> {
  const durables: DurableState[] = [];
  for await (const consumer of consumersOf(store, stream)) {
    // On the stream of status reports, the provisioner's credential may reset only the record writer's consumer.
    if (stream === names.epr && consumer.name !== recordWriterConsumer(space).name) continue;
    if (consumer.config["durable_name"] !== undefined) durables.push(consumer);
  }
  // Reads the stream after the consumers, so that concurrent traffic cannot make one appear to be ahead.
  const findStale = async (): Promise<DurableState[]> => {
    const { firstSeq, firstTimeMs, lastSeq, messages } = await streamState(store, stream);
    // A message stored after the consumer was created, yet below its start sequence, must have reused a lost sequence.
    const skippedFirst = (consumer: DurableState): boolean =>
      messages > 0 &&
      consumer.deliveries === 0 &&
      firstSeq <= Math.min(consumer.deliveredSeq, consumer.startSeq - 1) &&
      isLater(store, firstTimeMs, consumer.createdAt);
    return durables.filter((consumer) => consumer.deliveredSeq > lastSeq || skippedFirst(consumer));
  };
  const stale = await findStale();
  return stale.length > 0 && store.info?.cluster !== undefined ? sleep(LEADER_LAG_MS).then(findStale) : stale;
}

/** `validAtMs` is a broker time before the rollback. Everything stored since then is delivered, possibly again. */
export async function planRewinds(context: SpaceStore, stream: string, validAtMs: number): Promise<Rewind[]> {
  const rewinds: Rewind[] = [];
  let validSeq: number | undefined;
  for (const consumer of await staleConsumers(context, stream)) {
    const { name, deliveredSeq, floorSeq, unacked, createdAt } = consumer;
    let to = 0;
    // Inboxes resume at the last safe sequence. Other consumers restart from 0, which is harmless: the role queue holds
    // only unfinished requests, and repeated status reports, submissions and decisions are ignored.
    if (stream === context.names.dm || stream === context.names.dlv) {
      validSeq ??= await lastSeqBefore(context, stream, validAtMs);
      // If any deliveries are unacknowledged, go back far enough to repeat them.
      to = Math.min(validSeq, unacked > 0 ? floorSeq : deliveredSeq);
      const beforeStart = consumer.startSeq - 1;
      // Never go back before the inbox was created: older messages were for an earlier actor with the same name.
      if (to <= beforeStart && beforeStart > 0)
        to = Math.min(beforeStart, await lastSeqBefore(context, stream, createdAt));
    }
    rewinds.push({ stream, consumer: name, from: deliveredSeq, to });
  }
  return rewinds;
}

/** The last sequence before `timeMs`. The provisioner may not read messages, so it starts a consumer at that time. */
async function lastSeqBefore({ store, names, subjects }: SpaceStore, stream: string, timeMs: number): Promise<number> {
  const config = {
    name: `probe_${randomUUID()}`,
    filter_subject: stream === names.dm ? subjects.instAll : subjects.dlvAll,
    deliver_policy: "by_start_time",
    opt_start_time: new Date(timeMs).toISOString(),
    ack_policy: "explicit",
    inactive_threshold: PROBE_TTL_NS,
    mem_storage: true,
  } as const;
  const probe = await administer(store, `search ${stream} by time`, ({ consumers }) => consumers.add(stream, config));
  return probe.delivered.stream_seq;
}

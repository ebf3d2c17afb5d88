/**
 * Detects stream rollbacks and records them for `cotal doctor`.
 *
 * The broker syncs each stream separately. After a power cut, one stream can lose its newest messages while another
 * still stores a position (a saved sequence, such as fan-out's progress) that refers to them. New messages then reuse
 * the lost sequences, so comparing the position with the end of the stream is not enough. A reused sequence is
 * recognised by its timestamp: a position can only refer to messages that were stored before the position itself.
 *
 * Rewriting a position renews its timestamp, so after a broker restart it must be validated before it is rewritten.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { encodeJson } from "../../contract/json.ts";
import { bucketOf } from "./bucket.ts";
import { kvAll, kvKey } from "../../contract/broker-subjects.ts";
import { bucketStream, leaseKey, spaceNames } from "../../contract/names.ts";
import { spaceSubjects } from "../../contract/subjects.ts";
import { streamState } from "../streams/ensure.ts";
import { leaderNext, leaderLastSeq } from "./leader.ts";
import type { Writer } from "./write.ts";

/** Allowance for clock skew between servers. It hides no rollback, because recovery from a power cut takes longer. */
const CLUSTER_SKEW_MS = 10_000;

/** Whether one broker timestamp is certainly later than another. */
export function isLater({ info }: NatsConnection, timeMs: number, thanMs: number): boolean {
  return timeMs > thanMs + (info?.cluster === undefined ? 0 : CLUSTER_SKEW_MS);
}

export type PositionValidator = {
  readonly stream: string;
  /** Returns a position saved at `storedAtMs` or, if a rollback has lost it, the last surviving sequence. */
  readonly validate: (position: number, storedAtMs: number) => Promise<number>;
};

export function streamPositions(nc: NatsConnection, stream: string, filter = ">"): PositionValidator {
  return validator(nc, stream, filter, async () => (await streamState(nc, stream)).lastSeq);
}

export const chatPositions = (nc: NatsConnection, space: string): PositionValidator =>
  streamPositions(nc, spaceNames(space).chat, spaceSubjects(space).chatAll);

/** Validates positions in a bucket. Its rows must never expire, as the newest one is taken as the end of the stream. */
export function bucketPositions(nc: NatsConnection, bucket: string): PositionValidator {
  const [stream, filter] = [bucketStream(bucket), kvAll(bucket)];
  return validator(nc, stream, filter, () => leaderLastSeq(nc, stream, filter));
}

function validator(
  nc: NatsConnection,
  stream: string,
  filter: string,
  lastSeq: () => Promise<number>,
): PositionValidator {
  const validate = async (position: number, storedAtMs: number): Promise<number> => {
    if (position === 0) return 0;
    let valid = Math.min(position, await lastSeq());
    // Binary search for the first reused sequence. Probing the end first settles the usual case with one read.
    for (let low = 1, high = valid, probe = high; low <= high; probe = Math.floor((low + high) / 2)) {
      const entry = await leaderNext(nc, stream, filter, probe);
      if (entry !== undefined && !isLater(nc, entry.timeMs, storedAtMs)) {
        low = entry.seq + 1;
      } else {
        high = probe - 1;
        if (entry !== undefined) valid = Math.min(valid, entry.seq - 1);
      }
    }
    return valid;
  };
  return { stream, validate };
}

/** The stream went back from sequence `from` to sequence `to`. The messages after `to` were lost. */
const Rollback = z.object({ stream: z.string(), from: z.number(), to: z.number() });
export type Rollback = z.infer<typeof Rollback>;

/** The service that made the repair. Each has one record in the leases bucket. */
type Repairer = "delivery" | "provisioner";

/** Replaces the previous record. It is only a report, so the write needs no fence. */
export async function recordRollback(
  writer: Writer,
  space: string,
  rollback: Rollback,
  by: Repairer = "delivery",
): Promise<void> {
  const { leases } = spaceNames(space).bucket;
  await writer.append(bucketStream(leases), kvKey(leases, leaseKey(by, "rollback")), encodeJson(rollback));
}

export async function lastRollback(
  nc: NatsConnection,
  space: string,
  by: Repairer = "delivery",
): Promise<(Rollback & { timeMs: number }) | undefined> {
  const row = await bucketOf({ store: nc, space }, "leases").readIfValid(leaseKey(by, "rollback"), Rollback);
  return row && { ...row.value, timeMs: row.timeMs };
}

/** The key of a consumer's rewind, in the leases bucket. The provisioner deletes the row once it has moved the consumer. */
export const pendingRewindKey = (consumer: string): string =>
  `${leaseKey("provisioner", "pending-rewind")}.${consumer}`;

/** Whether the provisioner is moving the consumer back, or may have done so after the broker time `sinceMs`. */
export async function wasRewoundSince(
  nc: NatsConnection,
  space: string,
  consumer: string,
  sinceMs: number,
): Promise<boolean> {
  const row = await bucketOf({ store: nc, space }, "leases").get(pendingRewindKey(consumer));
  return row !== undefined && (!row.deleted || !isLater(nc, sinceMs, row.timeMs));
}

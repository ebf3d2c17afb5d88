/**
 * Lists a stream's messages and durable consumers before a move, and compares the copy with that list.
 *
 * Messages are compared one by one, because the broker removes some by itself meanwhile: those with an age limit or a
 * TTL, and timers that fire. Only such a message may be missing, and only once its time has come.
 */
import { createHash } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { storedMessages } from "../../../shared/backup/messages.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import type { StoredEntry } from "../../../shared/core/broker/storage/leader.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { Header } from "../../../shared/core/contract/headers.ts";

/** How far the clocks of two machines may differ. */
const CLOCK_MARGIN_MS = 5000;
const HOUR_MS = 3_600_000;

/** `expiresAt` is in epoch milliseconds, and absent if the broker keeps the message. */
export const MessageDigest = z.object({ seq: z.int(), sha256: z.string(), expiresAt: z.number().optional() });
export type MessageDigest = z.infer<typeof MessageDigest>;

export const Position = z.object({ name: z.string(), deliveredSeq: z.int(), remaining: z.int() });
export type Position = z.infer<typeof Position>;

export const difference = (stream: string, what: string): CotalError =>
  new CotalError(ErrorCode.Conflict, `the copy of ${stream} differs from the original: ${what}`, {
    next: "check the new brokers' logs and disks; the original is unchanged",
  });

export async function* messageDigests(nc: NatsConnection, stream: string): AsyncGenerator<MessageDigest, void> {
  const { firstSeq, lastSeq, config } = await streamState(nc, stream);
  for await (const entry of storedMessages(nc, stream, Math.max(1, firstSeq), lastSeq)) {
    const { seq, subject, timeMs, headers = [], data } = entry;
    const envelope = JSON.stringify([subject, timeMs, [...headers]]);
    const sha256 = createHash("sha256").update(envelope).update(data).digest("base64");
    yield { seq, sha256, expiresAt: expiryOf(entry, config.max_age / 1e6) };
  }
}

/** `ttl` is the header's value, which Cotal writes as `never`, in seconds, or in hours such as `1h`. */
function lifetimeMs(ttl: string, maxAgeMs: number): number {
  if (ttl === "never") return Infinity;
  const ttlMs = Number.parseFloat(ttl) * (ttl.endsWith("h") ? HOUR_MS : 1000);
  return Math.min(...[maxAgeMs, ttlMs].filter((limit) => limit > 0));
}

function expiryOf({ timeMs, headers }: StoredEntry, maxAgeMs: number): number | undefined {
  const firesAt = Date.parse(headers?.get(Header.Schedule).replace("@at ", "") ?? "");
  if (!Number.isNaN(firesAt)) return firesAt;
  const end = timeMs + lifetimeMs(headers?.get(Header.Ttl) ?? "", maxAgeMs);
  return Number.isFinite(end) ? end : undefined;
}

/** Returns how many of the original messages have expired. Both lists are in stream order. */
export async function compareMessages(
  stream: string,
  originals: AsyncIterable<MessageDigest>,
  copies: AsyncIterator<MessageDigest, void>,
): Promise<number> {
  let expired = 0;
  let copy = await copies.next();
  for await (const { seq, sha256, expiresAt = Infinity } of originals) {
    if (!copy.done && copy.value.seq < seq) throw difference(stream, `message ${copy.value.seq} was added`);
    if (!copy.done && copy.value.seq === seq) {
      if (copy.value.sha256 !== sha256) throw difference(stream, `message ${seq} has changed`);
      copy = await copies.next();
    } else if (expiresAt <= Date.now() + CLOCK_MARGIN_MS) expired += 1;
    else throw difference(stream, `message ${seq} is missing`);
  }
  return expired;
}

/** Leaves out the consumers that the broker deletes when nobody reads them. */
export async function positionsOf(nc: NatsConnection, stream: string): Promise<Position[]> {
  const positions: Position[] = [];
  for await (const { name, config, deliveredSeq, pending, unacked } of consumersOf(nc, stream)) {
    if (config["durable_name"] !== undefined && !config["inactive_threshold"])
      positions.push({ name, deliveredSeq, remaining: pending + unacked });
  }
  return positions;
}

/** `drift` is the number of messages that the broker has removed or added by itself. */
export function comparePositions(
  stream: string,
  originals: readonly Position[],
  copies: readonly Position[],
  drift: number,
): void {
  const copiesByName = new Map(copies.map((copy) => [copy.name, copy]));
  for (const { name, deliveredSeq, remaining } of originals) {
    const copy = copiesByName.get(name);
    if (copy === undefined) throw difference(stream, `consumer ${name} is missing`);
    if (Math.abs(copy.remaining - remaining) <= drift) continue;
    throw difference(
      stream,
      `consumer ${name} has ${copy.remaining} messages left at ${copy.deliveredSeq}, instead of ${remaining} at ${deliveredSeq}`,
    );
  }
}

/**
 * The record of which streams a space has had. It is a file in the provisioner's key folder, so it survives the loss of
 * the broker's store. A missing stream that it lists is lost, and only an operator may replace it with an empty one.
 */
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { verifyStreams } from "../core/broker/streams/ensure.ts";
import { spaceStreams } from "../core/broker/streams/resources.ts";
import { readTrustJson, writePrivate } from "../identity/keys/folder.ts";
import { LOST_STREAMS_ADVICE } from "./contract/lost-streams.ts";
import { firstStreams } from "./migrations/first-streams.ts";

const FILE = "streams.json";
const StreamRecord = z.looseObject({ streams: z.array(z.string()) });

/** Returns `undefined` if there is no record. */
export const readStreamRecord = (folder: string): string[] | undefined =>
  readTrustJson(join(folder, FILE), StreamRecord)?.streams;

/** Creates the record if necessary. It never drops a name, which a later version may have added. */
export function recordStreams(folder: string, names: readonly string[]): void {
  const before = readStreamRecord(folder);
  const streams = [...new Set([...(before ?? []), ...names])];
  if (streams.length !== before?.length) writePrivate(join(folder, FILE), JSON.stringify({ streams }));
}

export const streamNames = (space: string): string[] => spaceStreams(space, { replicas: 1 }).map(({ name }) => name);

/** Names the space's streams that the broker does not have. Throws if it cannot tell. */
export async function findMissingStreams(nc: NatsConnection, space: string): Promise<string[]> {
  const drift = await verifyStreams(nc, spaceStreams(space, { replicas: 1 }));
  return drift.filter(({ field }) => field === "stream").map(({ stream }) => stream);
}

/** What the provisioner's health check and `cotal doctor` say about lost streams. */
export function describeLoss(space: string, lost: readonly string[]): { message: string; next: string } {
  const next = LOST_STREAMS_ADVICE;
  if (firstStreams(space).every((name) => lost.includes(name))) {
    const cause = "the broker's store was emptied or replaced, or a single broker was started as a member of a cluster";
    return { message: `every stream of space ${space} is missing: ${cause}`, next };
  }
  const subject = lost.length === 1 ? `stream ${lost.join("")} is` : `streams ${lost.join(", ")} are`;
  return { message: `${subject} missing: deleted, or lost from the broker's store`, next };
}

/** Exports every stream of a space to a folder, and imports them into a cluster with three replicas. */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { readLines, writeLines } from "../../../shared/backup/lines.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { administer } from "../../../shared/core/broker/admin.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { ApiCode, unlessMissing } from "../../../shared/core/broker/errors.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { readTrustFile, writePrivate } from "../../../shared/identity/keys/folder.ts";
import { REPLICAS, adjustRows } from "./adjust-rows.ts";
import {
  MessageDigest,
  Position,
  compareMessages,
  comparePositions,
  difference,
  messageDigests,
  positionsOf,
} from "./compare.ts";
import { restoreSnapshot, saveSnapshot } from "./snapshot.ts";

const INDEX = "streams.json";
const digestsFile = (stream: string): string => `${stream}.jsonl`;
const snapshotFile = (folder: string, stream: string): string => join(folder, `${stream}.snapshot`);

/** A restore fails if an election interrupts it, or if the broker gets no chunk for five seconds. */
const COPY_RETRY = { retryIf: () => true, attempts: 3, delay: 2000 };
/** The streams and consumers of a new cluster appear, and elect their leaders, after the request has returned. */
const ELECTION_RETRY = { retryIf: () => true, timeoutMs: 120_000, delay: 250 };
/**
 * Half a minute after it starts, a server deletes the consumers that its cluster has not registered, even in the middle of
 * a restore. If one is still missing after this time, the restore is repeated.
 */
const REGISTRATION_MS = 15_000;

const Exported = z.object({
  name: z.string(),
  created: z.string(),
  lastSeq: z.int(),
  messages: z.int(),
  positions: z.array(Position),
  header: z.object({ config: z.looseObject({}), state: z.looseObject({}) }),
});
type Exported = z.infer<typeof Exported>;

export type Counts = { streams: number; messages: number; consumers: number; expired: number };

function listStreams(nc: NatsConnection): Promise<string[]> {
  const list = (): Promise<string[]> =>
    administer(nc, "list the streams", async ({ streams }) => {
      const names: string[] = [];
      for await (const name of streams.names()) names.push(name);
      return names;
    });
  return retry(ELECTION_RETRY, list);
}

export async function exportStreams(connection: Connection, folder: string): Promise<void> {
  const { nc } = connection;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const streams: Exported[] = [];
  for (const name of await listStreams(nc)) {
    const { created, lastSeq } = await retry(ELECTION_RETRY, () => streamState(nc, name));
    const { lines: messages } = await writeLines(folder, digestsFile(name), messageDigests(nc, name));
    const positions = await retry(ELECTION_RETRY, () => positionsOf(nc, name));
    const header = await retry(COPY_RETRY, () => saveSnapshot(connection, name, snapshotFile(folder, name)));
    streams.push({ name, created, lastSeq, messages, positions, header });
  }
  for (const stream of streams) await assertNoWrites(nc, stream);
  writePrivate(join(folder, INDEX), JSON.stringify(streams));
}

/** Only the broker itself may have written, when a timer fired. The copy fires that timer again. */
async function assertNoWrites(nc: NatsConnection, { name, lastSeq }: Exported): Promise<void> {
  const now = await streamState(nc, name);
  if (now.lastSeq === lastSeq || now.config.allow_msg_schedules) return;
  throw notExecuted(
    ErrorCode.Conflict,
    `${name} was written to while it was being copied`,
    "stop every program that can still reach the broker, and try again",
  );
}

export async function importStreams(nc: NatsConnection, space: string, folder: string): Promise<Counts> {
  const streams = readTrustFile(join(folder, INDEX), (text) => z.array(Exported).parse(JSON.parse(text)));
  const queue = streams.find(({ name }) => name === spaceNames(space).task);
  if (queue === undefined)
    throw notExecuted(ErrorCode.FailedPrecondition, `the space ${space} has lost streams`, "run cotal doctor");
  if ((await listStreams(nc)).length > 0)
    throw notExecuted(ErrorCode.AlreadyExists, `the new brokers already have data of ${space}`, "empty their volumes");
  for (const stream of streams) await retry(COPY_RETRY, () => replaceStream(nc, folder, stream));
  const counts = { streams: streams.length, messages: 0, consumers: 0, expired: 0 };
  for (const stream of streams) {
    const expired = await compareStream(nc, folder, stream);
    counts.expired += expired;
    counts.messages += stream.messages - expired;
    counts.consumers += stream.positions.length;
  }
  await retry(COPY_RETRY, () => adjustRows({ store: nc, space }, queue.created));
  return counts;
}

/**
 * Restores one replica, and then adds the others. After a restore with three, the servers disagree on the stream's
 * creation time (nats-server 2.15), so each election would make the delivery service forget who took a role request.
 */
async function replaceStream(nc: NatsConnection, folder: string, { name, header, positions }: Exported): Promise<void> {
  const removal = administer(nc, `delete a partial copy of ${name}`, ({ streams }) => streams.delete(name));
  await unlessMissing(ApiCode.StreamNotFound, removal);
  const config = { ...header.config, num_replicas: 1 };
  await restoreSnapshot(nc, name, { ...header, config }, snapshotFile(folder, name));
  // A consumer that the cluster has not registered yet would keep one replica.
  await retry({ ...ELECTION_RETRY, timeoutMs: REGISTRATION_MS + positions.length * 100 }, async () =>
    comparePositions(name, positions, await positionsOf(nc, name), Infinity),
  );
  await retry(ELECTION_RETRY, () =>
    administer(nc, `replicate ${name}`, ({ streams }) => streams.update(name, { num_replicas: REPLICAS })),
  );
}

/** Returns how many messages have expired since the export. */
async function compareStream(nc: NatsConnection, folder: string, original: Exported): Promise<number> {
  const { name } = original;
  await retry(ELECTION_RETRY, () => streamState(nc, name));
  const originals = readLines(folder, digestsFile(name), MessageDigest);
  const expired = await compareMessages(name, originals, messageDigests(nc, name));
  await retry(ELECTION_RETRY, async () => {
    const positions = await positionsOf(nc, name);
    const { lastSeq, messages, config } = await streamState(nc, name);
    const added = lastSeq - original.lastSeq;
    if (added < 0 || (added > 0 && !config.allow_msg_schedules))
      throw difference(name, `it ends at ${lastSeq} instead of ${original.lastSeq}`);
    const removed = Math.max(0, original.messages + added - messages);
    comparePositions(name, original.positions, positions, added + removed);
  });
  return expired;
}

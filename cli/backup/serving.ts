/**
 * Backs up and restores the stream in which the serving gateway stores its services and their operations.
 *
 * Invariants
 * 1. The stream is append-only, so any prefix that does not end inside an atomic batch is a consistent state.
 * 2. Messages keep their stream sequences, because records use them as the ids of registered names and commands.
 * 3. Callers' keys are restored but invalid, because they belong to lifecycles that the restore retires.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { type RestoredMessage, recreateStream } from "./recreate-stream.ts";
import type { StreamSpec } from "../../shared/core/broker/streams/resources.ts";
import { Header } from "../../shared/core/contract/headers.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { servingSubjects } from "../../shared/serving/contract/subjects.ts";
import { Line, type Manifest } from "../../shared/backup/format.ts";
import { readLines } from "../../shared/backup/lines.ts";
import { lineOf, storedMessages } from "../../shared/backup/messages.ts";
import { digestMessages } from "./stream-digest.ts";
import { verificationFailed } from "./verify.ts";
import { lastSeqIfThere } from "./last-sequence.ts";

export const SERVING_FILE = "serving.jsonl";

export async function* servingLines(nc: NatsConnection, space: string): AsyncGenerator<Line> {
  const { srv: stream } = spaceNames(space);
  const lastSeq = await lastSeqIfThere(nc, stream);
  // Lines are held back until their atomic batch is complete (invariant 1).
  const batch: Line[] = [];
  for await (const entry of storedMessages(nc, stream, 1, lastSeq)) {
    batch.push(lineOf(entry));
    const isMidBatch = entry.headers?.has(Header.BatchId) === true && !entry.headers.has(Header.BatchCommit);
    if (!isMidBatch) yield* batch.splice(0);
  }
}

/** Recreates the stream and reads it back. Does nothing for a backup without serving data. */
export async function restoreServing(
  nc: NatsConnection,
  folder: string,
  { space, files }: Manifest,
  specs: readonly StreamSpec[],
): Promise<void> {
  const spec = specs.find(({ name }) => name === spaceNames(space).srv);
  if (spec === undefined || !files.some(({ name, lines }) => name === SERVING_FILE && lines > 0)) return;
  const saved = digestMessages(savedMessages(folder));
  // `lastSeq: 0` ends the stream at the last saved message, with no gap after it.
  await recreateStream(
    { nc, spec, maxPerSubject: -1, lastSeq: 0, gapSubject: servingSubjects(space).gap },
    saved.messages,
  );
  const restored = digestMessages(restoredMessages(nc, spec.name));
  // Iterating computes the digest.
  for await (const _ of restored.messages);
  if (restored.digest().sha256 !== saved.digest().sha256)
    throw verificationFailed(`the content of ${spec.name} differs from what was written`);
}

async function* savedMessages(folder: string): AsyncGenerator<RestoredMessage> {
  for await (const { seq, subject, data } of readLines(folder, SERVING_FILE, Line))
    yield { seq, subject, data: Buffer.from(data, "base64") };
}

async function* restoredMessages(nc: NatsConnection, stream: string): AsyncGenerator<RestoredMessage> {
  const { lastSeq } = await streamState(nc, stream);
  for await (const { seq, subject, data } of storedMessages(nc, stream, 1, lastSeq)) yield { seq, subject, data };
}

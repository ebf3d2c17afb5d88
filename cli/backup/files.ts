/**
 * Backs up and restores the files that messages refer to.
 *
 * Invariants
 * 1. Each file is saved as its chunks, its record and its links to requests. One that is removed meanwhile gets no record, so after a
 *    restore its chunks are an abandoned upload. Unfinished uploads are not saved.
 * 2. A restore moves the uploader's and the recipient's access to their new lifecycles. An actor that is not enrolled
 *    again loses it.
 */
import { createHash } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { Line, type Manifest } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { lineOf, retryWhileLeaderless, storedMessages } from "../../shared/backup/messages.ts";
import { type Plan, successor } from "../../shared/backup/plan.ts";
import { type StoredEntry, leaderGet, leaderNext } from "../../shared/core/broker/storage/reads.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import {
  type StoredFile,
  decodeFileRecord,
  encodeFileRecord,
  fileSubjects,
} from "../../shared/messaging/contract/file-store.ts";
import { verificationFailed } from "./verify.ts";
import { lastSeqIfThere } from "./last-sequence.ts";

export const FILES_FILE = "files.jsonl";

export async function* fileLines(nc: NatsConnection, space: string): AsyncGenerator<Line> {
  const { files: stream } = spaceNames(space);
  const subjects = fileSubjects(space);
  const lastSeq = await lastSeqIfThere(nc, stream);
  for await (const record of entriesUpTo(nc, stream, subjects.allRecords, lastSeq)) {
    const file = decodeFileRecord(record.data);
    if (file === undefined) continue;
    for await (const chunk of entriesUpTo(nc, stream, subjects.chunks(file), file.lastSeq)) yield lineOf(chunk);
    const isStillStored = (await retryWhileLeaderless(() => leaderGet(nc, stream, record.seq))) !== undefined;
    if (!isStillStored) continue;
    yield lineOf(record);
    for await (const link of entriesUpTo(nc, stream, subjects.link(file, "*"), lastSeq)) yield lineOf(link);
  }
}

async function* entriesUpTo(
  nc: NatsConnection,
  stream: string,
  filter: string,
  lastSeq: number,
): AsyncGenerator<StoredEntry> {
  const nextAfter = (seq: number) => retryWhileLeaderless(() => leaderNext(nc, stream, filter, seq + 1));
  for (let after = 0; after < lastSeq;) {
    const entry = await nextAfter(after);
    if (entry === undefined || entry.seq > lastSeq) return;
    yield entry;
    after = entry.seq;
  }
}

/** Fills the empty stream, and reads it back. */
export async function restoreFiles(nc: NatsConnection, folder: string, manifest: Manifest, plan: Plan): Promise<void> {
  const { space } = manifest;
  const { files: stream } = spaceNames(space);
  const subjects = fileSubjects(space);
  const recordPrefix = subjects.allRecords.slice(0, -1);
  const writer = createWriter({ nc });
  const written = createHash("sha256");
  let lastSeq = 0;
  const append = async (subject: string, data: Uint8Array): Promise<void> => {
    const msgId = `restore-${lastSeq}`;
    lastSeq = (await retryWhileLeaderless(() => writer.append(stream, subject, data, { msgId }))).seq;
    written.update(subject).update(data);
  };
  for await (const line of readLinesIfSaved(folder, manifest, FILES_FILE, Line)) {
    const data = Buffer.from(line.data, "base64");
    const file = line.subject.startsWith(recordPrefix) ? decodeFileRecord(data) : undefined;
    if (file === undefined) {
      await append(line.subject, data);
      continue;
    }
    await append(line.subject, encodeFileRecord(space, { ...withNewLifecycles(file, plan), lastSeq }));
    for (const subject of subjects.indexEntries(file)) await append(subject, new Uint8Array());
  }
  const stored = createHash("sha256");
  for await (const { subject, data } of storedMessages(nc, stream, 1, lastSeq)) stored.update(subject).update(data);
  if (stored.digest("hex") !== written.digest("hex"))
    throw verificationFailed(`the content of ${stream} differs from what was written`);
}

function withNewLifecycles(file: StoredFile, plan: Plan): StoredFile {
  const { from, fromUid, to, toUid } = file;
  const newUid = (actor: string, uid: string): string => successor(plan, `${actor}.${uid}`)?.uid ?? uid;
  return {
    ...file,
    fromUid: newUid(from, fromUid),
    toUid: to.kind === "dm" && toUid !== undefined ? newUid(to.to, toUid) : undefined,
  };
}

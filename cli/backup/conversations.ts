/** Backs up and restores the conversations of model agents. A thread's conversation moves to its sender's new lifecycle. */
import { createHash } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { Line, type Manifest, damagedBackup } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { lineOf, retryWhileLeaderless, storedMessages } from "../../shared/backup/messages.ts";
import { type Plan, successor } from "../../shared/backup/plan.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { encodeJson, parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { EntryRow, type RoundPlace, isRoundSubject, roundSubject } from "../../shared/requests/conversation-rows.ts";
import { lastSeqIfThere } from "./last-sequence.ts";
import { verificationFailed } from "./verify.ts";

export const CONVERSATIONS_FILE = "conversations.jsonl";

/** The stream's order is kept, so each round is saved without gaps. */
export async function* conversationLines(nc: NatsConnection, space: string): AsyncGenerator<Line> {
  const { conv: stream } = spaceNames(space);
  for await (const entry of storedMessages(nc, stream, 1, await lastSeqIfThere(nc, stream)))
    if (isRoundSubject(entry.subject)) yield lineOf(entry);
}

/** Fills the empty stream, and reads it back. */
export async function restoreConversations(
  nc: NatsConnection,
  folder: string,
  manifest: Manifest,
  plan: Plan,
): Promise<void> {
  const { space } = manifest;
  const { conv: stream } = spaceNames(space);
  const writer = createWriter({ nc });
  const written = createHash("sha256");
  let lastSeq = 0;
  for await (const line of readLinesIfSaved(folder, manifest, CONVERSATIONS_FILE, Line)) {
    const row = EntryRow.safeParse(parseJson(Buffer.from(line.data, "base64"))).data;
    if (row === undefined) throw damagedBackup(`${CONVERSATIONS_FILE} has an invalid entry`);
    const place = withNewSender(row.place, plan);
    const [subject, data, msgId] = [roundSubject(space, place), encodeJson({ ...row, place }), `restore-${lastSeq}`];
    lastSeq = (await retryWhileLeaderless(() => writer.append(stream, subject, data, { msgId }))).seq;
    written.update(subject).update(data);
  }
  const stored = createHash("sha256");
  for await (const { subject, data } of storedMessages(nc, stream, 1, lastSeq)) stored.update(subject).update(data);
  if (stored.digest("hex") !== written.digest("hex"))
    throw verificationFailed(`the content of ${stream} differs from what was written`);
}

function withNewSender(place: RoundPlace, plan: Plan): RoundPlace {
  const { conversation, sender, request } = place;
  const senderUid = request && successor(plan, `${sender}.${request.senderUid}`)?.uid;
  if (request === undefined || senderUid === undefined) return place;
  return {
    ...place,
    conversation: "agent" in conversation ? conversation : { ...conversation, senderUid },
    request: { ...request, senderUid },
  };
}

/** Backs up and restores requests and threads. Their rows name sequences of messages, which a restore keeps. */
import type { NatsConnection } from "@nats-io/transport-node";
import { Line, type Manifest, damagedBackup } from "../../shared/backup/format.ts";
import { readLines } from "../../shared/backup/lines.ts";
import { lineOf } from "../../shared/backup/messages.ts";
import { type Plan, successor } from "../../shared/backup/plan.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { kvKeyOf } from "../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { recordFilter } from "../../shared/endpoints/rows/record-kinds.ts";
import {
  RequestRow,
  THREAD_TTL_SECONDS,
  ThreadRow,
  requestTtlSeconds,
} from "../../shared/messaging/server/request-rows.ts";

export const REQUESTS_FILE = "requests.jsonl";

/** Threads come first, so that every request in a saved thread is saved too. */
export async function* requestLines(nc: NatsConnection, space: string): AsyncGenerator<Line> {
  for (const filter of [recordFilter("thread"), recordFilter("request")]) {
    for await (const entry of currentRows(nc, spaceNames(space).bucket.records, filter)) yield lineOf(entry);
  }
}

/** Gives each row to its sender's new lifecycle. Does nothing for a backup of an earlier version. */
export async function restoreRequests(
  nc: NatsConnection,
  folder: string,
  manifest: Manifest,
  plan: Plan,
): Promise<void> {
  if (!manifest.files.some(({ name }) => name === REQUESTS_FILE)) return;
  const records = bucketOf({ store: nc, space: manifest.space }, "records");
  for await (const { subject, data } of readLines(folder, REQUESTS_FILE, Line)) {
    const [key, value] = [kvKeyOf(records.name, subject), parseJson(Buffer.from(data, "base64"))];
    const request = RequestRow.safeParse(value).data;
    const row = request ?? ThreadRow.safeParse(value).data;
    if (key === undefined || row === undefined) throw damagedBackup(`${REQUESTS_FILE} has an invalid row`);
    const { sender } = row;
    const uid = successor(plan, `${dotForm(sender)}.${sender.uid}`)?.uid ?? sender.uid;
    const ttlSeconds = request === undefined ? THREAD_TTL_SECONDS : requestTtlSeconds(request, Date.now());
    await records.put(key, { ...row, sender: { ...sender, uid } }, { ifRevision: 0, ttlSeconds });
  }
}

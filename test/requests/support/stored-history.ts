/** Stores finished work directly, because sending thousands of requests would take minutes. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { type RequestRow, a2aTaskKey, requestKey } from "../../../shared/requests/rows.ts";

const DAY_MS = 86_400_000;
const hex = (digits: number) => randomBytes(digits / 2).toString("hex");

export const times = (count: number, each: (index: number) => Promise<unknown>) =>
  mapConcurrent([...Array(count).keys()], 256, each);

export function storeMessage(nc: NatsConnection, from: Principal, to: Principal, fields: object) {
  const sender = { id: dotForm(from), name: from.actor };
  const parts = [{ kind: "text", text: "The parcel left on Monday." }];
  const message = { id: hex(16), ts: Date.now(), space: "main", from: sender, to: dotForm(to), parts, ...fields };
  return createWriter({ nc }).append(spaceNames("main").dm, spaceSubjects("main").inst(to, from), encodeJson(message));
}

/** Each is a request of its own thread, with its answer and an A2A task. They ended a day ago. */
export function storeTickets(nc: NatsConnection, sender: Principal, count: number, files: string[] = []) {
  const records = bucketOf({ store: nc, space: "main" }, "records");
  const agent = { owner: sender.owner, actor: "former" };
  const at = Date.now() - DAY_MS;
  return times(count, async () => {
    const [id, thread] = [`req_${hex(24)}`, hex(16)];
    const messageId = `${id}-${hex(16)}`;
    const { seq } = await storeMessage(nc, agent, sender, { replyTo: messageId, contextId: thread });
    const row: RequestRow = {
      v: 1,
      id,
      messageId,
      sender: { ...sender, uid: "" },
      to: { role: "former" },
      thread,
      files,
      digest: hex(64),
      createdAt: at,
      expiresAt: at + DAY_MS,
      after: { dm: seq - 1, task: 0 },
      end: { state: "answered", at, replySeq: seq },
    };
    await records.tryCreate(requestKey(sender, id), row);
    const task = {
      id: hex(32),
      publication: "former",
      contextId: thread,
      work: { requestId: id },
      messages: [{ key: hex(32), digest: hex(32), isDelivered: true }],
      history: [],
      lastMessageAt: at,
      end: { state: "completed", at },
    };
    await records.tryCreate(a2aTaskKey(sender, task.id), { v: 1, sender: row.sender, task });
  });
}

/** Matches the reads that requests cause. Leases and presence are polled all the time. */
export const OF_REQUESTS = /\.(?:DM|TASK|OBJ_cotal_files|KV_cotal_(?:records|acl|anycast))_/;

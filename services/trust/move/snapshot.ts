/**
 * Copies a stream through nats-server's snapshot API, which nats.js does not wrap. Unlike a backup, a snapshot keeps
 * every sequence, timestamp and consumer.
 */
import { createReadStream } from "node:fs";
import { writeFile } from "node:fs/promises";
import { type NatsConnection, type Subscription, createInbox } from "@nats-io/transport-node";
import { type Json, apiRequest, objectIn, parseApiResponse } from "../../../shared/core/broker/api.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { fromNats } from "../../../shared/core/broker/errors.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";

const CHUNK_BYTES = 128 * 1024;
const REPLY_MS = 60_000;
/** After the last chunk, the server may still have to load the whole stream. */
const FINISH_MS = 600_000;

/** What a restore must send before the snapshot's bytes. */
export type SnapshotHeader = { readonly config: Json; readonly state: Json };

export async function saveSnapshot(connection: Connection, stream: string, file: string): Promise<SnapshotHeader> {
  const { nc, inboxPrefix } = connection;
  const subscription = nc.subscribe(createInbox(inboxPrefix));
  try {
    const request = { deliver_subject: subscription.getSubject(), chunk_size: CHUNK_BYTES };
    const reply = await apiRequest(nc, jsApi.streamSnapshot(stream), `copy ${stream}`, request, REPLY_MS);
    await writeFile(file, chunksOf(subscription, stream), { mode: 0o600 });
    return { config: objectIn(reply, "config"), state: objectIn(reply, "state") };
  } finally {
    subscription.unsubscribe();
  }
}

/** The server ends a snapshot with an empty message, whose status says whether it is complete. */
async function* chunksOf(subscription: Subscription, stream: string): AsyncGenerator<Uint8Array> {
  const incomplete = (reason: string): CotalError =>
    new CotalError(ErrorCode.Unavailable, `the snapshot of ${stream} is incomplete: ${reason}`);
  const silence = setTimeout(() => subscription.unsubscribe(), REPLY_MS);
  try {
    for await (const message of subscription) {
      if (message.headers?.hasError === true) throw incomplete(message.headers.description);
      if (message.data.length === 0) return;
      yield message.data;
      message.respond();
      silence.refresh();
    }
    throw incomplete("the broker stopped sending");
  } finally {
    clearTimeout(silence);
  }
}

export async function restoreSnapshot(
  nc: NatsConnection,
  stream: string,
  header: SnapshotHeader,
  file: string,
): Promise<void> {
  const action = `restore ${stream}`;
  const started = await apiRequest(nc, jsApi.streamRestore(stream), action, header, REPLY_MS);
  const subject = String(started["deliver_subject"]);
  for await (const chunk of createReadStream(file, { highWaterMark: CHUNK_BYTES }) as AsyncIterable<Buffer>) {
    const { data } = await nc.request(subject, chunk, { timeout: REPLY_MS }).catch((thrown: unknown) => {
      throw fromNats(thrown, action);
    });
    // Only an error has a body.
    if (data.length > 0) parseApiResponse(data, action);
  }
  await apiRequest(nc, subject, action, undefined, FINISH_MS);
}

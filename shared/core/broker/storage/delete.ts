import type { NatsConnection } from "@nats-io/transport-node";
import { jsApi } from "../../contract/broker-subjects.ts";
import { apiRequest } from "../api.ts";
import { ApiCode, apiNumber } from "../errors.ts";
import { leaderGet } from "./leader.ts";

/** Deletes by sequence, so a newer message on the subject is safe. Returns false if the message did not exist. */
export function deleteMessage(nc: NatsConnection, stream: string, seq: number): Promise<boolean> {
  return remove(nc, stream, { seq, no_erase: true });
}

/** Like `deleteMessage`, but the broker also overwrites the message. For that, it writes a file of up to 8 MiB again. */
export function eraseMessage(nc: NatsConnection, stream: string, seq: number): Promise<boolean> {
  return remove(nc, stream, { seq, no_erase: false });
}

async function remove(
  nc: NatsConnection,
  stream: string,
  request: { seq: number; no_erase: boolean },
): Promise<boolean> {
  const { seq } = request;
  try {
    await apiRequest(nc, jsApi.messageDelete(stream), `delete from ${stream}`, request);
    return true;
  } catch (error) {
    const number = apiNumber(error);
    if (number === ApiCode.NoMessageFound || number === ApiCode.SequenceNotFound) return false;
    // This number covers both a missing message and a failed delete. A read distinguishes them.
    if (number === ApiCode.MessageDeleteFailed && (await leaderGet(nc, stream, seq)) === undefined) return false;
    throw error;
  }
}

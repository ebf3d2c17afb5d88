/** Reads the headers of a received message without throwing. */
import type { Msg, MsgHdrs } from "@nats-io/transport-node";
import { rawBytesOf } from "./connection/nats-adapter/protocol.ts";

/** nats.js decodes headers lazily and throws on a malformed block, which any publisher can send. */
export function headersOf(message: Msg): MsgHdrs | undefined | "unreadable" {
  try {
    return message.headers;
  } catch {
    return "unreadable";
  }
}

const utf8 = new TextDecoder();

/** The unparsed header block. It comes from a private field of nats.js, so callers must allow for an empty result. */
export function headerTextOf(message: Msg): string {
  const raw = rawBytesOf(message);
  return raw instanceof Uint8Array ? utf8.decode(raw.subarray(0, raw.length - message.data.length)) : "";
}

/** `undefined` if the headers do not parse. */
export function headerNamesOf(message: Msg): readonly string[] | undefined {
  const headers = headersOf(message);
  return headers === "unreadable" ? undefined : (headers?.keys() ?? []);
}

/** The statuses with which the broker ends a pull or a request. A publisher can forge one in a stored message. */
export const BrokerStatus = { NoMessages: 404, PullExpired: 408, PullConflict: 409, NoResponders: 503 } as const;

/** The code of a broker status message, or `undefined` for any other message. */
export function statusOf(message: Msg): number | undefined {
  const headers = headersOf(message);
  return headers === undefined || headers === "unreadable" || headers.code === 0 ? undefined : headers.code;
}

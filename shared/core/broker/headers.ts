/** Reads the headers of a received message without throwing. */
import type { Msg, MsgHdrs } from "@nats-io/transport-node";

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
  const raw: unknown = Reflect.get(message, "_rdata");
  return raw instanceof Uint8Array ? utf8.decode(raw.subarray(0, raw.length - message.data.length)) : "";
}

/** The code of a broker status message, or `undefined` for any other message. */
export function statusOf(message: Msg): number | undefined {
  const headers = headersOf(message);
  return headers === undefined || headers === "unreadable" || headers.code === 0 ? undefined : headers.code;
}

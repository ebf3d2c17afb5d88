/**
 * Safe access to the headers of a received message. nats.js decodes headers lazily and throws on a malformed block,
 * which any publisher can send. An exception in a subscription callback would stop the connection's read loop.
 */
import type { Msg } from "@nats-io/transport-node";
import { rawBytesOf } from "../../core/broker/connection/nats-adapter/protocol.ts";
import { headersOf } from "../../core/broker/headers.ts";
import { Header } from "../../core/contract/headers.ts";
import { type ReadResult, RejectReason, readDelivery } from "../contract/message.ts";

/** Parses and validates a received message. Never throws. */
export function readWire(message: Msg): ReadResult {
  if (hasOnlyMessageId(message)) return readDelivery(message.subject, message.data);
  const headers = headersOf(message);
  if (headers === "unreadable") {
    return { ok: false, reason: RejectReason.MalformedEnvelope, detail: "its headers are malformed" };
  }
  return readDelivery(message.subject, message.data, headers?.keys() ?? []);
}

const ID_BLOCK_START = Buffer.from(`NATS/1.0\r\n${Header.MsgId}: `);
const BLOCK_END_BYTES = 4;
const CARRIAGE_RETURN = 13;

/**
 * Whether `Nats-Msg-Id` is the only header, as is usual: its line must run up to the CRLF CRLF that ends the block.
 * This avoids decoding the headers, which is a fifth of the cost of receiving a post.
 */
function hasOnlyMessageId(message: Msg): boolean {
  const raw = rawBytesOf(message);
  if (raw === undefined || !ID_BLOCK_START.every((byte, at) => raw[at] === byte)) return false;
  return raw.indexOf(CARRIAGE_RETURN, ID_BLOCK_START.length) === raw.length - message.data.length - BLOCK_END_BYTES;
}

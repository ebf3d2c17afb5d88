/**
 * A handled report: a member's list of the posts that it received live and has finished handling. It acknowledges them
 * in advance, so that fan-out need not store their copies. The payload is a JSON array of message keys.
 */
import { digestOf } from "../../core/contract/canonical.ts";
import { parseJson } from "../../core/contract/json.ts";
import type { Delivery } from "./message.ts";

/** The time between a busy member's reports. */
export const REPORT_INTERVAL_MS = 2000;
/** Maximum total length of a report's keys. Even with every character escaped, it fits the payload limit. */
export const MAX_REPORT_CHARACTERS = 32_768;
/** Longer ids are hashed, so that senders cannot inflate memory use. */
const MAX_ID_LENGTH = 200;

/**
 * The key by which duplicates are recognised (§4), or `undefined` for a message without an id. It includes the sender,
 * so one sender cannot suppress another's message.
 */
export function messageKey({ kind, from, message: { id } }: Delivery): string | undefined {
  if (id === "") return undefined;
  return `${kind} ${from} ${id.length > MAX_ID_LENGTH ? digestOf(new TextEncoder().encode(id)) : id}`;
}

/** Returns no keys for an invalid report. */
export function parseHandledReport(payload: Uint8Array): readonly string[] {
  const value = parseJson(payload);
  return Array.isArray(value) && value.every((key) => typeof key === "string") ? value : [];
}

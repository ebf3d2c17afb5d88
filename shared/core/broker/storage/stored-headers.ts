/**
 * Parses the untrusted headers of stored messages.
 *
 * Invariants
 * 1. Parsing never throws; invalid lines are skipped. The nats.js decoder throws on an invalid name, so one malicious
 *    post could otherwise break every reader of its channel.
 * 2. The broker appends its provenance headers, so only the last value is trusted. A publisher could add an earlier
 *    `Nats-Subject` to impersonate someone.
 * 3. The publisher's headers are preserved, even forged provenance headers, so that readers can reject such a message.
 */
import { Match, type MsgHdrs, headers } from "@nats-io/transport-node";
import { Header } from "../../contract/headers.ts";

/** Headers that the broker adds to the result of a direct get. */
const BROKER_HEADERS = [
  Header.StoredStream,
  Header.StoredSubject,
  Header.StoredSequence,
  Header.StoredTime,
  Header.NumPending,
  Header.LastSequence,
] as const;

const utf8 = new TextDecoder();

/** Parses a raw header block. Returns `undefined` if it has no valid header. */
export function parseHeaders(block: Uint8Array): MsgHdrs | undefined {
  return parseHeaderText(utf8.decode(block));
}

export function parseHeaderText(text: string): MsgHdrs | undefined {
  const parsed = headers();
  for (const line of text.split("\r\n").slice(1)) {
    const colon = line.indexOf(":");
    if (colon > 0) appendIfValid(parsed, line.slice(0, colon), line.slice(colon + 1).trim());
  }
  return isEmpty(parsed) ? undefined : parsed;
}

function appendIfValid(block: MsgHdrs, name: string, value: string): void {
  try {
    block.append(name, value);
  } catch {
    // Skip a header that nats.js considers invalid.
  }
}

export type Provenance = {
  readonly stream: string;
  readonly subject: string;
  readonly seq: number;
  readonly timeMs: number;
};

/** Returns where and when the message was stored, or `undefined` for a status message. */
export function provenanceOf(block: MsgHdrs | undefined): Provenance | undefined {
  if (block?.has(Header.StoredStream) !== true) return undefined;
  return {
    stream: block.last(Header.StoredStream),
    subject: block.last(Header.StoredSubject),
    seq: Number(block.last(Header.StoredSequence)),
    timeMs: Date.parse(block.last(Header.StoredTime)),
  };
}

const BROKER_SUFFIX = new RegExp(`${BROKER_HEADERS.map((name) => `\r\n${name}: ([^\r\n]+)`).join("")}\r\n\r\n$`);

/** Splits a header block that ends with the broker's headers. `headerText` is the publisher's part. */
export function splitProvenance(text: string): (Provenance & { readonly headerText: string }) | undefined {
  const match = BROKER_SUFFIX.exec(text);
  if (match === null) return undefined;
  const [, stream = "", subject = "", seq, time = ""] = match;
  return { stream, subject, seq: Number(seq), timeMs: Date.parse(time), headerText: text.slice(0, match.index) };
}

/** Returns only the publisher's headers, or `undefined` if there are none. */
export function withoutProvenance(block: MsgHdrs): MsgHdrs | undefined {
  const added: ReadonlySet<string> = new Set(BROKER_HEADERS);
  const original = headers();
  for (const name of block.keys()) {
    const values = block.values(name, Match.Exact);
    for (const value of added.has(name) ? values.slice(0, -1) : values) original.append(name, value);
  }
  return isEmpty(original) ? undefined : original;
}

const isEmpty = (block: MsgHdrs): boolean => block.keys().length === 0;

/** Whether the message marks a deleted or expired KV entry. */
export function isKvTombstone(block: MsgHdrs | undefined): boolean {
  return block !== undefined && (block.has(Header.KvOperation) || block.has(Header.MarkerReason));
}

/** Whether the message is a marker from `remove.ts`. Streams that clients write to reject its TTL header. */
export function isPruned(block: MsgHdrs | undefined): boolean {
  return block !== undefined && block.has(Header.Pruned) && block.has(Header.Ttl);
}

/**
 * Message header names, and detection of messages that the broker replayed from a stream.
 *
 * Someone who can fetch a stored message could set the reply subject to a live one, so that it looks newly sent. The
 * broker adds provenance headers to such replies, so every receiver rejects messages that have them (§13.3). Names are
 * case-insensitive, and an empty value still counts.
 */
export const Header = {
  MsgId: "Nats-Msg-Id",
  ExpectedLastSubjectSequence: "Nats-Expected-Last-Subject-Sequence",
  ExpectedLastSubjectSequenceSubject: "Nats-Expected-Last-Subject-Sequence-Subject",
  ExpectedLastSequence: "Nats-Expected-Last-Sequence",
  ExpectedStream: "Nats-Expected-Stream",
  Ttl: "Nats-TTL",
  Rollup: "Nats-Rollup",
  BatchId: "Nats-Batch-Id",
  BatchSequence: "Nats-Batch-Sequence",
  BatchCommit: "Nats-Batch-Commit",
  KvOperation: "KV-Operation",
  MarkerReason: "Nats-Marker-Reason",
  PendingMessages: "Nats-Pending-Messages",
  /** A push consumer's heartbeat: how many messages it has delivered. */
  LastConsumer: "Nats-Last-Consumer",
  /** Direct get replies: the message's origin, and how much of the batch remains. */
  StoredStream: "Nats-Stream",
  StoredSubject: "Nats-Subject",
  StoredSequence: "Nats-Sequence",
  StoredTime: "Nats-Time-Stamp",
  NumPending: "Nats-Num-Pending",
  LastSequence: "Nats-Last-Sequence",
  Schedule: "Nats-Schedule",
  ScheduleTarget: "Nats-Schedule-Target",
  ScheduleTtl: "Nats-Schedule-TTL",
  Scheduler: "Nats-Scheduler",
  /** The server's curve key on an encrypted authorization request. */
  ServerXkey: "Nats-Server-Xkey",
  /** Describes the sender of a message that crossed a service import. */
  RequestInfo: "Nats-Request-Info",
  /** The per-subject message limit of the stream of copies (DLV) at the time a copy was written (§8). */
  DeliveryLimit: "Cotal-Delivery-Limit",
  /** Channel copies: the original post's subject and CHAT sequence, and the reason for the copy. */
  SourceSubject: "Cotal-Source-Subject",
  SourceSequence: "Cotal-Source-Sequence",
  CopyKind: "Cotal-Copy-Kind",
  /** Marks the short-lived message that replaces one that retention has removed. */
  Pruned: "Cotal-Pruned",
  /** A transcript's chunk: the bytes and the chunks uploaded so far, including this one (§8). */
  TransferOffset: "Cotal-Offset",
  TransferChunk: "Cotal-Chunk",
} as const;
export type Header = (typeof Header)[keyof typeof Header];

/** The reason for a copy: membership of a durable channel, or a mention on a live one (§4). */
export const CopyKind = { Durable: "durable", Mention: "mention" } as const;
export type CopyKind = (typeof CopyKind)[keyof typeof CopyKind];

/** Headers that the broker adds when it replies with a stored message (§13.3). */
export const PROVENANCE_HEADERS = ["Nats-Stream", "Nats-Subject", "Nats-Sequence", "Nats-Time-Stamp"] as const;

const PROVENANCE_LOWER: ReadonlySet<string> = new Set(PROVENANCE_HEADERS.map((name) => name.toLowerCase()));
const PROVENANCE_LENGTHS: ReadonlySet<number> = new Set(PROVENANCE_HEADERS.map(({ length }) => length));

/** Case-insensitive. The length check avoids lowercasing most names. */
export function isProvenance(name: string): boolean {
  return PROVENANCE_LENGTHS.has(name.length) && PROVENANCE_LOWER.has(name.toLowerCase());
}

export function hasProvenance(names: Iterable<string>): boolean {
  for (const name of names) if (isProvenance(name)) return true;
  return false;
}

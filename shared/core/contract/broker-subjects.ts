/**
 * Builders for NATS's own subjects: JetStream API, acks, KV, object store, system account and inboxes.
 *
 * No other file constructs these subjects. `shared/profiles` decides who may use them.
 */
import { connId } from "./principals.ts";

const JS = "$JS.API";
const KV = "$KV";

export const jsApi = {
  prefix: `${JS}.`,
  all: `${JS}.>`,
  info: `${JS}.INFO`,
  /** Only the system account may request it. */
  accountPurge: (account: string) => `${JS}.ACCOUNT.PURGE.${account}`,
  /** Only the system account may request it. */
  serverRemove: `${JS}.SERVER.REMOVE`,
  streamNames: `${JS}.STREAM.NAMES`,
  streamList: `${JS}.STREAM.LIST`,
  streamCreate: (stream: string) => `${JS}.STREAM.CREATE.${stream}`,
  streamUpdate: (stream: string) => `${JS}.STREAM.UPDATE.${stream}`,
  streamInfo: (stream: string) => `${JS}.STREAM.INFO.${stream}`,
  streamDelete: (stream: string) => `${JS}.STREAM.DELETE.${stream}`,
  streamPurge: (stream: string) => `${JS}.STREAM.PURGE.${stream}`,
  streamSnapshot: (stream: string) => `${JS}.STREAM.SNAPSHOT.${stream}`,
  streamRestore: (stream: string) => `${JS}.STREAM.RESTORE.${stream}`,
  /** The subjects on which a snapshot's chunks are acknowledged and restored. */
  snapshotChunks: "$JS.SNAPSHOT.>",
  messageGet: (stream: string) => `${JS}.STREAM.MSG.GET.${stream}`,
  messageDelete: (stream: string) => `${JS}.STREAM.MSG.DELETE.${stream}`,
  directGet: (stream: string) => `${JS}.DIRECT.GET.${stream}`,
  directGetLast: (stream: string, subject: string) => `${JS}.DIRECT.GET.${stream}.${subject}`,
  consumerCreate: (stream: string, consumer: string) => `${JS}.CONSUMER.CREATE.${stream}.${consumer}`,
  consumerCreateFiltered: (stream: string, consumer: string, filter: string) =>
    `${JS}.CONSUMER.CREATE.${stream}.${consumer}.${filter}`,
  consumerCreateBare: (stream: string) => `${JS}.CONSUMER.CREATE.${stream}`,
  consumerCreateDurable: (stream: string, consumer: string) => `${JS}.CONSUMER.DURABLE.CREATE.${stream}.${consumer}`,
  consumerInfo: (stream: string, consumer: string) => `${JS}.CONSUMER.INFO.${stream}.${consumer}`,
  consumerDelete: (stream: string, consumer: string) => `${JS}.CONSUMER.DELETE.${stream}.${consumer}`,
  /** Requires nats-server 2.14. */
  consumerReset: (stream: string, consumer: string) => `${JS}.CONSUMER.RESET.${stream}.${consumer}`,
  consumerNames: (stream: string) => `${JS}.CONSUMER.NAMES.${stream}`,
  consumerEvacuate: (stream: string, consumer: string) => `${JS}.CONSUMER.PEER.EVACUATE.${stream}.${consumer}`,
  consumerList: (stream: string) => `${JS}.CONSUMER.LIST.${stream}`,
  next: (stream: string, consumer: string) => `${JS}.CONSUMER.MSG.NEXT.${stream}.${consumer}`,
} as const;

/** Wildcard ack subjects: per consumer for grants, per stream for exports. */
export const jsAck = {
  of: (stream: string, consumer: string) => `$JS.ACK.${stream}.${consumer}.>`,
  stream: (stream: string) => `$JS.ACK.${stream}.>`,
} as const;

/** Where the broker announces each deleted consumer of a stream. */
export const consumerDeletions = (stream: string): string => `$JS.EVENT.ADVISORY.CONSUMER.DELETED.${stream}.*`;

/** The reply subjects that the broker gives to requests from another account. */
export const IMPORT_REPLIES = "_R_.>";

export function kvKey(bucket: string, key: string): string {
  return `${KV}.${bucket}.${key}`;
}

export function kvAll(bucket: string): string {
  return `${KV}.${bucket}.>`;
}

/** The key inside a KV subject of that bucket, or `undefined`. */
export function kvKeyOf(bucket: string, subject: string): string | undefined {
  const prefix = `${KV}.${bucket}.`;
  return subject.startsWith(prefix) ? subject.slice(prefix.length) : undefined;
}

/** Chunks and metadata of an object store (ADR-20). */
export const objectChunks = (bucket: string, id: string) => `$O.${bucket}.C.${id}`;
export const objectMeta = (bucket: string, name: string) => `$O.${bucket}.M.${name}`;
/** Not part of ADR-20: the index of a space's files. */
export const objectIndex = (bucket: string, key: string) => `$O.${bucket}.I.${key}`;

export const sys = {
  all: "$SYS.>",
  claimsUpdate: "$SYS.REQ.CLAIMS.UPDATE",
  claimsLookup: (account: string) => `$SYS.REQ.ACCOUNT.${account}.CLAIMS.LOOKUP`,
  accountConnections: (account: string) => `$SYS.REQ.ACCOUNT.${account}.CONNZ`,
  ping: (what: "STATSZ" | "VARZ" | "CONNZ" | "JSZ" | "HEALTHZ") => `$SYS.REQ.SERVER.PING.${what}`,
  server: (id: string, what: string) => `$SYS.REQ.SERVER.${id}.${what}`,
  userAuth: "$SYS.REQ.USER.AUTH",
  /** Returns each server's connections for the requester's own account. */
  ownConnections: "$SYS.REQ.ACCOUNT.PING.CONNZ",
} as const;

/** A connection's reply inbox prefix (§10). It must be set before the first request. */
export function inboxPrefix(lifecycleUid: string, nonce: string): string {
  return inboxOf(connId(lifecycleUid, nonce));
}

/** The subscribe grant for a reply inbox. */
export function inboxGrant(lifecycleUid: string, nonce: string): string {
  return `${inboxPrefix(lifecycleUid, nonce)}.>`;
}

/** The reply inbox prefix for any connection id, such as the public key of a static credential (§10). */
export const inboxOf = (connectionId: string): string => `_INBOX_${connectionId}`;

/** Delivery metadata encoded in an ack subject. */
export type AckInfo = {
  readonly stream: string;
  readonly consumer: string;
  readonly deliveryCount: number;
  readonly streamSequence: number;
  /** The consumer's delivery counter, starting at 1. */
  readonly consumerSequence: number;
  readonly pending: number;
};

/**
 * Parses an ack subject in the 9-token form, or the form with domain and account hash (11 or more tokens). Returns
 * `undefined` for anything else.
 */
export function parseAck(reply: string | undefined): AckInfo | undefined {
  if (reply === undefined || !reply.startsWith("$JS.ACK.")) return undefined;
  const tokens = reply.split(".");
  const offset = tokens.length >= 11 ? 4 : 2;
  const stream = tokens[offset];
  const consumer = tokens[offset + 1];
  if (stream === undefined || consumer === undefined) return undefined;
  const deliveryCount = Number(tokens[offset + 2]);
  const streamSequence = Number(tokens[offset + 3]);
  const consumerSequence = Number(tokens[offset + 4]);
  const pending = Number(tokens[offset + 6]);
  // Avoid allocating an array here: this runs for every pulled message.
  if (!Number.isSafeInteger(deliveryCount) || !Number.isSafeInteger(streamSequence)) return undefined;
  if (!Number.isSafeInteger(consumerSequence) || !Number.isSafeInteger(pending)) return undefined;
  return { stream, consumer, deliveryCount, streamSequence, consumerSequence, pending };
}

/** Ack payloads (§8). */
export const AckBody = { Ack: "+ACK", Term: "+TERM", Progress: "+WPI" } as const;

/** Acknowledges a message and pulls from the same consumer. The next message goes to the reply subject. */
export function nextBody(pull: string): string {
  return `+NXT ${pull}`;
}

/** A delayed nak; the delay is in milliseconds. */
export function nakBody(delayMs: number): string {
  return `-NAK ${JSON.stringify({ delay: Math.round(delayMs * 1e6) })}`;
}

const API_READS = ["$JS.API.STREAM.MSG.GET.", "$JS.API.STREAM.INFO.", "$JS.API.CONSUMER.INFO."];

/** Whether a JetStream API request only reads one message, or the state of one stream or consumer. */
export const isApiRead = (subject: string): boolean => API_READS.some((prefix) => subject.startsWith(prefix));

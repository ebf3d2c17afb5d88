/**
 * Answers `STREAM.INFO`, `STREAM.MSG.GET` and `DIRECT.GET` for standard NATS clients, in the broker's own formats, with
 * only what the sender may see (§6, §7, §9). Field names such as `last_by_subj` are those of the JetStream API.
 */
import { headers } from "@nats-io/transport-node";
import { z } from "zod";
import { asObject } from "../../../shared/core/broker/api.ts";
import { ApiCode } from "../../../shared/core/broker/errors.ts";
import { leaderRead } from "../../../shared/core/broker/storage/leader.ts";
import { type StoredEntry, directPage } from "../../../shared/core/broker/storage/reads.ts";
import { jsApi, kvAll, kvKeyOf } from "../../../shared/core/contract/broker-subjects.ts";
import { matches } from "../../../shared/core/contract/channels.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { parseSubject } from "../../../shared/core/contract/subjects.ts";
import { DEFAULTS_KEY, isSpaceKey } from "../../../shared/messaging/contract/channel-config.ts";
import { MAX_API_BATCH } from "../../../shared/messaging/contract/jetstream-api.ts";
import { type ApiRequest, type Reply, askLeader, denied, jsonReply, parseBody, statusReply } from "./request.ts";
import { type Reader, isEndpointData, readEndpointData } from "./endpoint-data.ts";
import { isUpload, readUpload } from "./uploads.ts";

/** A bucket that clients may read. `isVisible` says whether this sender may see one of its subjects. */
type ReadableBucket = { readonly name: string; readonly isVisible: (subject: string) => boolean };

export function readableBucket({ stream, names: { bucket }, acl }: Reader): ReadableBucket | undefined {
  if (stream === bucketStream(bucket.presence)) return { name: bucket.presence, isVisible: () => true };
  if (stream !== bucketStream(bucket.channels)) return undefined;
  const isVisible = (subject: string): boolean => {
    const key = kvKeyOf(bucket.channels, subject);
    return key === DEFAULTS_KEY || (key !== undefined && !isSpaceKey(key) && acl.covers(key));
  };
  return { name: bucket.channels, isVisible };
}

export const SubjectFilter = z.string().regex(/^(?:(?:\*|[^\s.*>]+)\.)*(?:[*>]|[^\s.*>]+)$/, "not a subject");

const InfoBody = z.object({ subjects_filter: SubjectFilter.optional(), offset: z.int().min(0).default(0) });
/** Below the smallest `max_payload` that a space accepts. */
const MAX_SUBJECT_BYTES = 200_000;
/** Allows for a subject's quotes and message count in the reply. */
const SUBJECT_OVERHEAD_BYTES = 16;

/** `STREAM.INFO`. With `subjects_filter`, it also lists a page of the subjects that the sender may see. */
export async function streamInfo(request: ApiRequest): Promise<Reply[]> {
  const { stream, names, acl } = request;
  const isVisible =
    stream === names.chat
      ? (subject: string): boolean => acl.covers(parseSubject(subject)?.rest ?? "")
      : readableBucket(request)?.isVisible;
  const isOwnRoleQueue = stream === names.task && acl.role !== undefined;
  if (isVisible === undefined && !isEndpointData(request) && !isOwnRoleQueue) {
    throw denied(`you may not inspect the stream ${stream}`, "to read your inbox, get its consumer by name");
  }
  const { subjects_filter: filter, offset } = parseBody(request, InfoBody);
  if (filter === undefined) return jsonReply(await askLeader(request, jsApi.streamInfo(stream)));
  if (isVisible === undefined) throw denied(`you may not list the subjects of ${stream}`, "omit subjects_filter");

  const info = await askLeader(request, jsApi.streamInfo(stream), { subjects_filter: filter });
  const state = asObject(info["state"]);
  if (state === undefined) return jsonReply(info);
  const found = Object.entries(asObject(state["subjects"]) ?? {});
  if (Number(info["total"]) > found.length) throw badRequest("too many subjects match", "narrow subjects_filter");
  const visible = found.filter(([subject]) => isVisible(subject));
  const page = firstThatFit(visible.slice(offset));
  const paging = { total: visible.length, offset, limit: page.length };
  return jsonReply({ ...info, ...paging, state: { ...state, subjects: Object.fromEntries(page) } });
}

function firstThatFit(subjects: readonly [string, unknown][]): [string, unknown][] {
  let bytes = 0;
  return subjects.filter(([subject]) => {
    bytes += subject.length + SUBJECT_OVERHEAD_BYTES;
    return bytes <= MAX_SUBJECT_BYTES;
  });
}

/** Options that would change the result if they were ignored are rejected. */
const GetBody = z.strictObject({
  seq: z.int().min(0).optional(),
  last_by_subj: SubjectFilter.optional(),
  next_by_subj: SubjectFilter.optional(),
  multi_last: z.array(SubjectFilter).min(1).max(100).optional(),
  batch: z.int().min(0).optional(),
  max_bytes: z.int().min(0).optional(),
});
type GetBody = z.infer<typeof GetBody>;

/** `STREAM.MSG.GET`, which KV libraries use unless they are told to use direct gets. */
export async function messageGet(request: ApiRequest): Promise<Reply[]> {
  const entry = await readOne(request, parseBody(request, GetBody.omit({ multi_last: true, batch: true })));
  if (entry === undefined) {
    return jsonReply({ error: { code: 404, err_code: ApiCode.NoMessageFound, description: "no message found" } });
  }
  const operation = entry.headers?.get(Header.KvOperation) ?? "";
  const base64 = (data: Uint8Array | string): string => Buffer.from(data).toString("base64");
  const hdrs = operation === "" ? undefined : base64(`NATS/1.0\r\n${Header.KvOperation}: ${operation}\r\n\r\n`);
  const { subject, seq, data, timeMs } = entry;
  return jsonReply({ message: { subject, seq, hdrs, data: base64(data), time: new Date(timeMs).toISOString() } });
}

/** `DIRECT.GET`. Returns one message, or a batch followed by the status `EOB` (end of batch). */
export async function directGet(request: ApiRequest): Promise<Reply[]> {
  const { stream, rest } = request;
  if (isUpload(request)) return readUpload(request);
  const query = parseBody(request, GetBody);
  if (rest.length > 0) query.last_by_subj = rest.join(".");
  const isBatch = query.last_by_subj === undefined && (query.multi_last !== undefined || Boolean(query.batch));
  if (!isBatch) {
    const entry = await readOne(request, query);
    return [entry === undefined ? statusReply(404, "Message Not Found") : storedReply(stream, entry)];
  }
  const { entries, hasMore } = await readBatch(request, query, query.batch || MAX_API_BATCH);
  if (entries.length === 0) return [statusReply(404, query.multi_last ? "No Results" : "Message Not Found")];
  const replies = [...entries.map((entry) => storedReply(stream, entry)), statusReply(204, "EOB")];
  for (const [index, reply] of replies.entries()) {
    // A lower bound. Counting the rest would mean reading it.
    reply.headers.set(Header.NumPending, String(Math.max(0, entries.length - index - 1) + Number(hasMore)));
    reply.headers.set(Header.LastSequence, String(entries[index - 1]?.seq ?? 0));
  }
  return replies;
}

/** A publisher chooses a stored message's headers, so only the one that marks a deleted key is passed on. */
function storedReply(stream: string, entry: StoredEntry) {
  const reply = { data: entry.data, headers: headers() };
  const operation = entry.headers?.get(Header.KvOperation) ?? "";
  if (operation !== "") reply.headers.set(Header.KvOperation, operation);
  reply.headers.set(Header.StoredStream, stream);
  reply.headers.set(Header.StoredSubject, entry.subject);
  reply.headers.set(Header.StoredSequence, String(entry.seq));
  reply.headers.set(Header.StoredTime, new Date(entry.timeMs).toISOString());
  return reply;
}

async function readOne(request: ApiRequest, query: GetBody): Promise<StoredEntry | undefined> {
  const { store, stream, names } = request;
  const { last_by_subj: subject, seq = 0 } = query;
  if (isEndpointData(request)) return readEndpointData(request, query);
  if (stream === names.epc && subject !== undefined) return leaderRead(store, stream, { last_by_subj: subject });
  if (subject === undefined && query.next_by_subj !== undefined) return (await readBatch(request, query, 1)).entries[0];
  const { isVisible } = requireReadableBucket(request);
  // Checked before the read too, so that the answer does not show whether a hidden key exists.
  if (subject !== undefined && !isVisible(subject)) {
    throw denied("you may not read that channel's settings", "read only the channels in your read list");
  }
  const entry = await leaderRead(store, stream, subject === undefined ? { seq } : { last_by_subj: subject });
  return entry !== undefined && isVisible(entry.subject) ? entry : undefined;
}

const MAX_BATCH_BYTES = 1024 * 1024;

/**
 * Reads up to `batch` visible messages of a bucket. Readable buckets keep one message per key, so `multi_last` (the
 * last message of each matching subject) is the same as every match.
 */
async function readBatch(request: ApiRequest, query: GetBody, batch: number) {
  const { name, isVisible } = requireReadableBucket(request);
  const filters = query.multi_last ?? [query.next_by_subj ?? kvAll(name)];
  // The broker takes one filter. With several, read the whole bucket and match them below.
  const [filter = kvAll(name)] = filters.length === 1 ? filters : [];
  const maxCount = Math.min(batch, MAX_API_BATCH);
  const maxBytes = Math.min(query.max_bytes || MAX_BATCH_BYTES, MAX_BATCH_BYTES);
  const entries: StoredEntry[] = [];
  let bytes = 0;
  // Pages grow, because most of a page may be hidden from the sender.
  for (let fromSeq = query.seq ?? 1, size = maxCount + 1; ; size *= 4) {
    const page = await directPage(request.store, request.stream, { filter, fromSeq, batch: size, maxBytes });
    for (const entry of page.messages) {
      if (!isVisible(entry.subject) || !filters.some((one) => matches(one, entry.subject))) continue;
      if (entries.length < maxCount && bytes < maxBytes) {
        entries.push(entry);
        bytes += entry.data.length;
      } else if (query.multi_last !== undefined && !query.batch) {
        // Without a batch size, a client expects all matches.
        throw badRequest("too many results", "read pages with next_by_subj, seq and batch");
      } else {
        return { entries, hasMore: true };
      }
    }
    if (page.nextSeq === undefined) return { entries, hasMore: false };
    fromSeq = page.nextSeq;
  }
}

function requireReadableBucket(request: ApiRequest): ReadableBucket {
  const bucket = readableBucket(request);
  if (bucket !== undefined) return bucket;
  if (isEndpointData(request))
    throw denied(
      `you may not get batches from ${request.stream}`,
      "get one message at a time, with next_by_subj and seq",
    );
  throw denied(
    `you may not get messages from the stream ${request.stream}`,
    "read history through your chathist_ consumer, your inbox through its durable, and a contract by its subject",
  );
}

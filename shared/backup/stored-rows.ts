/**
 * Reads the rows of a KV bucket while it is being written to. An update moves a row to the end of the stream, where a
 * scan by sequence would miss it, so the keys are listed first and each is then read from the leader.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { apiRequest, asObject, objectIn } from "../core/broker/api.ts";
import { leaderAnswer } from "../core/broker/leader-answer.ts";
import { type StoredEntry, isKvTombstone, leaderLast } from "../core/broker/storage/reads.ts";
import { jsApi, kvKey } from "../core/contract/broker-subjects.ts";
import { bucketStream } from "../core/contract/names.ts";
import { retryWhileLeaderless } from "./messages.ts";

/** How many rows are read concurrently. */
const WINDOW = 64;
const LIST_TIMEOUT_MS = 30_000;

/** Every matching row that exists throughout the read is yielded exactly once. */
export async function* currentRows(nc: NatsConnection, bucket: string, filter: string): AsyncGenerator<StoredEntry> {
  const stream = bucketStream(bucket);
  const subjects = await listSubjects(nc, stream, kvKey(bucket, filter));
  const read = (subject: string) => retryWhileLeaderless(() => leaderLast(nc, stream, subject));
  for (let start = 0; start < subjects.length; start += WINDOW) {
    for (const entry of await Promise.all(subjects.slice(start, start + WINDOW).map(read))) {
      if (entry !== undefined && !isKvTombstone(entry.headers)) yield entry;
    }
  }
}

async function listSubjects(nc: NatsConnection, stream: string, filter: string): Promise<string[]> {
  const subjects = new Set<string>();
  for (let offset = 0; ;) {
    const body = { subjects_filter: filter, offset };
    const ask = () => apiRequest(nc, jsApi.streamInfo(stream), `list the keys in ${stream}`, body, LIST_TIMEOUT_MS);
    const response = await retryWhileLeaderless(() => leaderAnswer(nc, stream, ask));
    const page = Object.keys(asObject(objectIn(response, "state")["subjects"]) ?? {});
    for (const subject of page) subjects.add(subject);
    if (page.length === 0 || offset + page.length >= Number(response["total"] ?? 0)) return [...subjects];
    // Advance by half a page, so that pages overlap. A subject that is removed meanwhile shifts the later ones to lower
    // offsets, where they would otherwise be skipped.
    offset += Math.ceil(page.length / 2);
  }
}

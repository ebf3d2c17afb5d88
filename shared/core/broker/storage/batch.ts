/**
 * Atomic batch publishing: all messages are stored, or none.
 *
 * The headers are written here because the nats.js batch helper silently drops expected sequences ("expectations").
 * Only streams that clients cannot write to allow batches.
 *
 * Invariants
 * 1. A batch has at most 1,000 messages and one expectation per subject. The broker rejects more.
 * 2. The messages and then the commit are sent on one connection, so they arrive in order.
 * 3. A failed expectation, gap or leader change stores nothing. Only the commit's ack proves success. After a timeout,
 *    fan-out learns the outcome by reading its progress marker, which it includes in every batch.
 */
import { type MsgHdrs, type NatsConnection, headers, nuid } from "@nats-io/transport-node";
import { headersEncodedBy } from "../connection/nats-adapter/messages.ts";
import { badRequest } from "../../contract/errors.ts";
import { Header } from "../../contract/headers.ts";
import { numberIn, parseApiResponse } from "../api.ts";
import { assertStream, toPublishError } from "./write.ts";

export const MAX_BATCH_MESSAGES = 1000;

export type BatchMessage = {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
  /** The expected last sequence of this subject, or 0 if it must be empty. */
  readonly expectedSeq?: number;
};

export type BatchAck = {
  /** Sequence of the batch's last message. */
  readonly lastSeq: number;
  readonly count: number;
};

const COMMIT_TIMEOUT_MS = 10_000;

/** Messages sent but not yet stored. The broker discards them after some seconds without a commit. */
export type StagedBatch = {
  /** Atomically stores the staged messages, followed by `last`. */
  readonly commit: (last: BatchMessage, timeoutMs?: number) => Promise<BatchAck>;
};

/** Sends all but the last message of a batch, so that the last can be computed later. */
export function stageBatch(nc: NatsConnection, stream: string, messages: readonly BatchMessage[]): StagedBatch {
  if (messages.length >= MAX_BATCH_MESSAGES)
    throw badRequest(`a batch can contain at most ${MAX_BATCH_MESSAGES} messages`);
  const subjectsWithExpectation = messages
    .filter(({ expectedSeq }) => expectedSeq !== undefined)
    .map(({ subject }) => subject);
  assertUniqueSubjects(subjectsWithExpectation);
  const action = `commit a batch to ${stream}`;
  const id = nuid.next();
  const headerEncoder = createHeaderEncoder(id);
  try {
    for (const [index, message] of messages.entries()) {
      nc.publish(message.subject, message.data, { headers: headerEncoder.of(message, index + 1) });
    }
  } catch (thrown) {
    throw toPublishError(thrown, action);
  }
  return {
    commit: async (last, timeoutMs = COMMIT_TIMEOUT_MS) => {
      if (last.expectedSeq !== undefined) assertUniqueSubjects([...subjectsWithExpectation, last.subject]);
      const commit = headers();
      for (const [name, value] of fixedHeaders(id, last)) commit.set(name, value);
      // The expected stream is checked for the whole batch, so it is set only here, which keeps the other messages
      // small.
      commit.set(Header.ExpectedStream, stream);
      commit.set(Header.BatchSequence, String(messages.length + 1));
      commit.set(Header.BatchCommit, "1");
      let response: Uint8Array;
      try {
        ({ data: response } = await nc.request(last.subject, last.data, { headers: commit, timeout: timeoutMs }));
      } catch (thrown) {
        throw toPublishError(thrown, action);
      }
      const ack = parseApiResponse(response, action);
      assertStream(ack, stream, action);
      return { lastSeq: numberIn(ack, "seq"), count: numberIn(ack, "count") };
    },
  };
}

/** Stages and commits a batch. Its limits are checked before anything is sent. */
export async function publishBatch(
  nc: NatsConnection,
  stream: string,
  messages: readonly BatchMessage[],
  timeoutMs?: number,
): Promise<BatchAck> {
  const last = messages.at(-1);
  if (last === undefined) throw badRequest("a batch must contain at least one message");
  assertUniqueSubjects(messages.filter(({ expectedSeq }) => expectedSeq !== undefined).map(({ subject }) => subject));
  return stageBatch(nc, stream, messages.slice(0, -1)).commit(last, timeoutMs);
}

function assertUniqueSubjects(subjectsWithExpectation: readonly string[]): void {
  if (new Set(subjectsWithExpectation).size !== subjectsWithExpectation.length)
    throw badRequest("a batch can have only one expectation per subject");
}

/** The headers that do not depend on a message's place in the batch. */
function fixedHeaders(id: string, message: BatchMessage): [name: string, value: string][] {
  const entries = Object.entries(message.headers ?? {});
  entries.push([Header.BatchId, id]);
  if (message.expectedSeq !== undefined)
    entries.push([Header.ExpectedLastSubjectSequence, String(message.expectedSeq)]);
  return entries;
}

/**
 * Encodes a batch's headers. Copies of a post differ only in their batch sequence, and building headers dominates the
 * cost, so the shared part is validated and formatted once.
 */
function createHeaderEncoder(id: string) {
  let bytes: Uint8Array = new Uint8Array();
  let common = "";
  let cachedHeaders: BatchMessage["headers"];
  let isCached = false;
  const shared = headersEncodedBy(() => bytes);
  return {
    of: (message: BatchMessage, sequence: number): MsgHdrs => {
      if (!isCached || cachedHeaders !== message.headers || message.expectedSeq !== undefined) {
        common = textOf(id, message);
        cachedHeaders = message.headers;
        isCached = message.expectedSeq === undefined;
      }
      bytes = Buffer.from(`${common}${Header.BatchSequence}: ${sequence}\r\n\r\n`);
      return shared;
    },
  };
}

/** The wire format of `fixedHeaders`, without the final blank line. Building a `MsgHdrs` first takes far longer. */
function textOf(id: string, message: BatchMessage): string {
  let text = "NATS/1.0\r\n";
  for (const [name, value] of fixedHeaders(id, message)) {
    if (LINE_BREAK.test(name) || LINE_BREAK.test(value)) throw badRequest("a header cannot contain a line break");
    text += `${name}: ${value}\r\n`;
  }
  return text;
}

const LINE_BREAK = /[\r\n]/;

/**
 * Recreates a stream with its original sequence numbers, for restoring a backup.
 *
 * Invariants
 * 1. Each message is stored at its original sequence, or the restore fails. Gaps are reproduced too, so sequences saved
 *    elsewhere (read positions, joins and leaves, role requests) stay valid.
 * 2. Any existing stream of that name is deleted first, so the creation time changes (§8.1).
 * 3. The number of publishes in flight is limited.
 */
import { type MsgHdrs, type NatsConnection, headers } from "@nats-io/transport-node";
import { createStream } from "../../shared/core/broker/streams/ensure.ts";
import { administer } from "../../shared/core/broker/admin.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../shared/core/contract/errors.ts";
import { numberIn, parseApiResponse } from "../../shared/core/broker/api.ts";
import { ApiCode, unlessMissing } from "../../shared/core/broker/errors.ts";
import { request } from "../../shared/core/broker/connection/requests.ts";
import type { StreamSpec } from "../../shared/core/broker/streams/resources.ts";
import { assertStream, toPublishError } from "../../shared/core/broker/storage/write.ts";

const MAX_IN_FLIGHT = 256;
const ACK_TIMEOUT_MS = 30_000;
const FIRST_WRITE_RETRY_MS = 100;

export type RestoredMessage = {
  readonly seq: number;
  readonly subject: string;
  readonly headers?: readonly (readonly [string, readonly string[]])[];
  readonly data: Uint8Array;
};

export type RecreateOptions = {
  readonly nc: NatsConnection;
  readonly spec: StreamSpec;
  /** Applied at creation. Age limits are set afterwards, and a restored message's age counts from the restore. */
  readonly maxPerSubject: number;
  /** The original stream's last sequence. */
  readonly lastSeq: number;
  /** An unused subject of the stream. Placeholders published to it fill the gaps and are purged at the end. */
  readonly gapSubject: string;
};

/** `messages` must be in sequence order. */
export async function recreateStream(
  options: RecreateOptions,
  messages: AsyncIterable<RestoredMessage>,
): Promise<void> {
  const { nc, spec, lastSeq, gapSubject } = options;
  await deleteStream(nc, spec.name);
  const publisher = createPipelinedPublisher(nc, spec.name);
  let next: number | undefined;
  for await (const message of messages) {
    next ??= await createAt(options, message.seq);
    for (; next < message.seq; next += 1) await publisher.store({ seq: next, subject: gapSubject, data: EMPTY });
    await publisher.store(message);
    next += 1;
  }
  next ??= await createAt(options, lastSeq + 1);
  for (; next <= lastSeq; next += 1) await publisher.store({ seq: next, subject: gapSubject, data: EMPTY });
  await publisher.done();
  const action = `purge placeholders from ${spec.name}`;
  await administer(nc, action, ({ streams }) => streams.purge(spec.name, { filter: gapSubject }), ACK_TIMEOUT_MS);
}

/** Returns false if the stream did not exist. */
export async function deleteStream(nc: NatsConnection, stream: string): Promise<boolean> {
  const request = administer(nc, `delete stream ${stream}`, ({ streams }) => streams.delete(stream), ACK_TIMEOUT_MS);
  return (await unlessMissing(ApiCode.StreamNotFound, request)) !== undefined;
}

const EMPTY = new Uint8Array();

/** Creates an empty stream that starts at `firstSeq`, and returns that sequence. */
async function createAt({ nc, spec, maxPerSubject }: RecreateOptions, firstSeq: number): Promise<number> {
  await createStream(nc, spec, { max_msgs_per_subject: maxPerSubject, first_seq: firstSeq }, ACK_TIMEOUT_MS);
  return firstSeq;
}

function createPipelinedPublisher(nc: NatsConnection, stream: string) {
  let inFlight = 0;
  let isFirst = true;
  let failure: Error | undefined;
  let onSettled: (() => void) | undefined;
  const waitForInFlightBelow = async (limit: number): Promise<void> => {
    while (inFlight >= limit && failure === undefined) {
      await new Promise<void>((resolve) => {
        onSettled = resolve;
      });
    }
    if (failure !== undefined) throw failure;
  };
  return {
    store: async (message: RestoredMessage): Promise<void> => {
      if (isFirst) {
        isFirst = false;
        return publishFirst(nc, stream, message);
      }
      await waitForInFlightBelow(MAX_IN_FLIGHT);
      inFlight += 1;
      void publishAt(nc, stream, message)
        .catch((thrown: unknown) => {
          failure ??= toCotalError(thrown);
        })
        .finally(() => {
          inFlight -= 1;
          onSettled?.();
        });
    },
    done: () => waitForInFlightBelow(1),
  };
}

/** A cluster can confirm a stream's creation before its leader receives messages. Until then, nothing is stored. */
async function publishFirst(nc: NatsConnection, stream: string, message: RestoredMessage): Promise<void> {
  const retryIf = ({ code, outcome }: CotalError): boolean =>
    code === ErrorCode.Unavailable && outcome === Outcome.NotExecuted;
  await retry({ retryIf, delay: FIRST_WRITE_RETRY_MS, timeoutMs: ACK_TIMEOUT_MS }, () =>
    publishAt(nc, stream, message),
  );
}

async function publishAt(nc: NatsConnection, stream: string, message: RestoredMessage): Promise<void> {
  const action = `write to ${stream}`;
  let response: Uint8Array;
  try {
    const options = { headers: toHeaders(message), timeoutMs: ACK_TIMEOUT_MS };
    ({ data: response } = await request(nc, message.subject, message.data, options));
  } catch (thrown) {
    throw toPublishError(thrown, action);
  }
  const ack = parseApiResponse(response, action);
  assertStream(ack, stream, action);
  const seq = numberIn(ack, "seq");
  if (seq === message.seq) return;
  throw new CotalError(ErrorCode.Conflict, `${action}: expected sequence ${message.seq} but got ${seq}`, {
    outcome: Outcome.Unknown,
    next: "another process is writing to this stream; stop all of the space's services and restore again",
  });
}

function toHeaders({ headers: entries = [] }: RestoredMessage): MsgHdrs {
  const block = headers();
  for (const [name, values] of entries) for (const value of values) block.append(name, value);
  return block;
}

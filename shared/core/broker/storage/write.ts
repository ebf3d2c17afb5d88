/**
 * Durable writes of single messages: create, compare-and-set and append. For atomic batches, see `batch.ts`.
 *
 * Invariants
 * 1. Create and compare-and-set always send an expected sequence, so nothing is overwritten blindly.
 * 2. Every write names its expected stream, so another stream that captures the subject rejects it. The ack must name
 *    that stream too.
 * 3. A rejected write stored nothing. A timeout is `unavailable` with an unknown outcome, and the caller must read
 *    before retrying.
 * 4. Writes are numbered from 1, so that tests can simulate a crash before or after any of them. A crashed writer
 *    performs no further writes.
 * 5. After a conflict, a read from the leader returns the write that won, unless that write is still being replicated
 *    after half of the timeout.
 */
import { type MsgHdrs, type NatsConnection, TimeoutError, headers } from "@nats-io/transport-node";
import { retry } from "../../async/retry.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../contract/errors.ts";
import { Header } from "../../contract/headers.ts";
import { type Json, numberIn, parseApiResponse } from "../api.ts";
import { ApiCode, apiNumber, fromNats, isConflict } from "../errors.ts";
import { UncheckedHeaders } from "../connection/nats-adapter/messages.ts";
import { request } from "../connection/requests.ts";

/** For tests: the point at which to simulate a crash. */
export type WriteCrashPoint = {
  /** Number of the write, from 1. */
  readonly at: number;
  readonly when: "before" | "after";
  /** Kills the real process. Without it, the writer only throws. */
  readonly kill?: () => void;
};

/** Thrown by a simulated crash. Only tests may catch it. */
export class SimulatedCrash extends Error {
  override readonly name = "SimulatedCrash";
  constructor(crashPoint: WriteCrashPoint) {
    super(`died ${crashPoint.when} write ${crashPoint.at}`);
  }
}

export type WriteOptions = {
  readonly headers?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
};

export type Writer = {
  /** Writes to an empty subject. To replace a delete marker, use `cas` with the marker's sequence. */
  readonly create: (stream: string, subject: string, data: Uint8Array, options?: WriteOptions) => Promise<number>;
  /** Writes if the subject's last sequence is `expectedSeq`. Otherwise throws `conflict`. */
  readonly cas: (
    stream: string,
    subject: string,
    data: Uint8Array,
    expectedSeq: number,
    options?: WriteOptions,
  ) => Promise<number>;
  /** Appends a message. `msgId` enables deduplication within the stream's duplicate window. */
  readonly append: (
    stream: string,
    subject: string,
    data: Uint8Array,
    options?: WriteOptions & { readonly msgId?: string },
  ) => Promise<WriteAck>;
  /** Wraps any other durable change, such as creating a consumer, so that tests can crash around it (invariant 4). */
  readonly effect: <T>(run: () => Promise<T>) => Promise<T>;
  /** Number of writes started. */
  readonly count: () => number;
};

export type WriterOptions = {
  readonly nc: NatsConnection;
  /** Tests only. */
  readonly crashAt?: WriteCrashPoint | undefined;
};

type WriteAck = { readonly seq: number; readonly duplicate: boolean };

const WRITE_TIMEOUT_MS = 5000;
/** Replication usually takes a few milliseconds. */
const REPLICATION_BACKOFF = { baseMs: 2, capMs: 100, jitter: 0.5 };

export function createWriter({ nc, crashAt }: WriterOptions): Writer {
  let count = 0;
  let hasCrashed = false;

  const crash = (crashPoint: WriteCrashPoint): never => {
    hasCrashed = true;
    crashPoint.kill?.();
    throw new SimulatedCrash(crashPoint);
  };

  const effect = async <T>(run: () => Promise<T>): Promise<T> => {
    if (hasCrashed && crashAt !== undefined) crash(crashAt);
    count += 1;
    const dueCrash = crashAt?.at === count ? crashAt : undefined;
    if (dueCrash?.when === "before") crash(dueCrash);
    const result = await run();
    if (dueCrash !== undefined) crash(dueCrash);
    return result;
  };

  return {
    create: (stream, subject, data, options) =>
      effect(async () => (await publish(nc, stream, subject, data, casHeaders(stream, 0, options), options)).seq),
    cas: (stream, subject, data, expectedSeq, options) => {
      if (!Number.isSafeInteger(expectedSeq) || expectedSeq < 1) {
        return Promise.reject(
          badRequest("a compare-and-set needs the sequence that was read", "use create for a new row"),
        );
      }
      return effect(
        async () => (await publish(nc, stream, subject, data, casHeaders(stream, expectedSeq, options), options)).seq,
      );
    },
    append: (stream, subject, data, options) =>
      effect(() => {
        const block = baseHeaders(stream, options);
        if (options?.msgId !== undefined) block.set(Header.MsgId, options.msgId);
        return publish(nc, stream, subject, data, block, options);
      }),
    effect,
    count: () => count,
  };
}

/** Writes after `lastSeq`, the subject's last sequence as it was read: `undefined` or 0 if the subject was empty. */
export function putMessage(
  writer: Writer,
  stream: string,
  subject: string,
  data: Uint8Array,
  lastSeq = 0,
  options?: WriteOptions,
): Promise<number> {
  if (lastSeq === 0) return writer.create(stream, subject, data, options);
  return writer.cas(stream, subject, data, lastSeq, options);
}

/** Resolves with `undefined` if another writer got there first. */
export function unlessConflict<T>(write: Promise<T>): Promise<T | undefined> {
  return write.catch((error: unknown) => {
    if (isConflict(error)) return undefined;
    throw error;
  });
}

function baseHeaders(stream: string, options?: WriteOptions): MsgHdrs {
  const block = headers();
  for (const [name, value] of Object.entries(options?.headers ?? {})) block.set(name, value);
  block.set(Header.ExpectedStream, stream);
  return block;
}

function casHeaders(stream: string, seq: number, options?: WriteOptions): MsgHdrs {
  if (options?.headers === undefined) {
    return new UncheckedHeaders()
      .with(Header.ExpectedStream, stream)
      .with(Header.ExpectedLastSubjectSequence, String(seq));
  }
  const block = baseHeaders(stream, options);
  block.set(Header.ExpectedLastSubjectSequence, String(seq));
  return block;
}

const isOtherWriteInProgress = (error: unknown): boolean => apiNumber(error) === ApiCode.WriteInProgress;

/**
 * A cluster rejects a write with an expected sequence while another write to the subject is being replicated. A caller
 * that then looked for the winner would not find it, so this sends the write again until the broker can compare them.
 */
function publish(
  nc: NatsConnection,
  stream: string,
  subject: string,
  data: Uint8Array,
  block: MsgHdrs,
  options?: WriteOptions,
): Promise<WriteAck> {
  const timeoutMs = options?.timeoutMs ?? WRITE_TIMEOUT_MS;
  // Repeat only in the first half of the timeout, and wait half of it for each reply, to stay within the timeout.
  const halfMs = Math.ceil(timeoutMs / 2);
  const policy = {
    retryIf: isOtherWriteInProgress,
    delay: REPLICATION_BACKOFF,
    timeoutMs: halfMs,
    isTimeoutStrict: true,
  };
  return retry(policy, (retries) => publishOnce(nc, stream, subject, data, block, retries === 0 ? timeoutMs : halfMs));
}

async function publishOnce(
  nc: NatsConnection,
  stream: string,
  subject: string,
  data: Uint8Array,
  block: MsgHdrs,
  timeoutMs: number,
): Promise<WriteAck> {
  const action = `write to ${stream}`;
  let response: Uint8Array;
  try {
    ({ data: response } = await request(nc, subject, data, { headers: block, timeoutMs }));
  } catch (thrown) {
    throw toPublishError(thrown, action);
  }
  const ack = parseApiResponse(response, action);
  assertStream(ack, stream, action);
  return { seq: numberIn(ack, "seq"), duplicate: ack["duplicate"] === true };
}

/** Converts a publish failure. A timeout becomes `unavailable` with an unknown outcome. */
export function toPublishError(thrown: unknown, action: string): CotalError {
  if (!(thrown instanceof TimeoutError)) return fromNats(thrown, action);
  return new CotalError(ErrorCode.Unavailable, `${action}: the broker did not acknowledge it in time`, {
    outcome: Outcome.Unknown,
    next: "check whether it took effect before trying again",
    cause: thrown,
  });
}

/** Throws if the ack came from a different stream. */
export function assertStream(ack: Json, stream: string, action: string): void {
  if (ack["stream"] === stream) return;
  throw new CotalError(ErrorCode.FailedPrecondition, `${action}: the acknowledgement names another stream`, {
    outcome: Outcome.Unknown,
    next: "run cotal doctor; another stream is capturing this subject",
  });
}

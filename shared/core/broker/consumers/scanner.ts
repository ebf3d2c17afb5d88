/**
 * Lets the auth service read a whole bucket in a few round trips: the last message of every matching subject. It uses
 * one fixed consumer name, so its credential can be limited to that name.
 *
 * Invariants
 * 1. Each scan creates and deletes an in-memory consumer. One left by a crash is deleted first, so no scan resumes
 *    another.
 * 2. Scans run one at a time.
 * 3. A scan is complete or fails. Deliveries are counted, and only the broker's 404 status ends it; a row's content
 *    cannot.
 * 4. The scanner ends with its connection and never reconnects.
 *
 * A lagging replica may serve a scan. Callers that need current data must check that it includes their own latest
 * write.
 */
import type { Msg, MsgHdrs } from "@nats-io/transport-node";
import { deleteConsumer } from "../streams/ensure.ts";
import { unlessAborted } from "../../async/wait.ts";
import { type AckInfo, jsApi } from "../../contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../contract/errors.ts";
import { apiRequest } from "../api.ts";
import type { Connection } from "../connection/connection.ts";
import { BrokerStatus, headersOf } from "../headers.ts";
import { readOnce } from "./read-once.ts";

export type ScannedEntry = {
  readonly subject: string;
  readonly seq: number;
  /** `unreadable` if nats.js cannot decode them. */
  readonly headers: MsgHdrs | undefined | "unreadable";
  readonly data: Uint8Array;
};

export type Scanner = {
  /**
   * Reports the last message of each subject that matches either filter, in stream order. One filter selects the
   * wanted rows, and the other a recent write, by which the caller detects a lagging replica.
   */
  readonly scan: (filters: readonly [string, string], onEntry: (entry: ScannedEntry) => void) => Promise<void>;
};

const BATCH_SIZE = 500;
/** How long the broker retains an abandoned consumer. */
const INACTIVE_THRESHOLD_NS = 30_000_000_000;

export function createScanner(
  { nc, closed }: Pick<Connection, "nc" | "closed">,
  { stream, consumer }: { readonly stream: string; readonly consumer: string },
): Scanner {
  const operation = `scan ${stream}`;
  let previousScan: Promise<unknown> = Promise.resolve();
  const connectionLost = new AbortController();
  const { signal } = connectionLost;
  void closed.then(() =>
    connectionLost.abort(
      notExecuted(
        ErrorCode.Unavailable,
        `${operation}: the scanner's connection is closed`,
        "try again once the auth service has a primary again",
      ),
    ),
  );

  const remove = (): Promise<boolean> => deleteConsumer(nc, stream, consumer);

  const create = (filters: readonly string[]): Promise<unknown> =>
    apiRequest(nc, jsApi.consumerCreate(stream, consumer), operation, {
      stream_name: stream,
      action: "create",
      config: {
        name: consumer,
        deliver_policy: "last_per_subject",
        ack_policy: "none",
        mem_storage: true,
        num_replicas: 1,
        inactive_threshold: INACTIVE_THRESHOLD_NS,
        filter_subjects: filters,
      },
    });

  const pullAll = (onEntry: (entry: ScannedEntry) => void): Promise<void> =>
    readOnce(nc, {
      operation,
      subject: jsApi.next(stream, consumer),
      request: JSON.stringify({ batch: BATCH_SIZE, no_wait: true }),
      onMessage: (message, ack) => {
        onEntry(entryOf(message, ack));
        return ack.consumerSequence % BATCH_SIZE === 0 ? "pull" : "wait";
      },
      statuses: { [BrokerStatus.NoMessages]: "done" },
      signal,
    });

  const run = async (filters: readonly [string, string], onEntry: (entry: ScannedEntry) => void): Promise<void> => {
    await remove();
    await create(filters);
    try {
      await pullAll(onEntry);
    } finally {
      // On failure, the next scan or the broker deletes it.
      await remove().catch(() => undefined);
    }
  };

  return {
    scan: (filters, onEntry) => {
      const result = previousScan.then(async () => {
        await unlessAborted(run(filters, onEntry), signal);
        signal.throwIfAborted();
      });
      previousScan = result.catch(() => undefined);
      return result;
    },
  };
}

function entryOf(message: Msg, { streamSequence }: AckInfo): ScannedEntry {
  const { subject, data } = message;
  return { subject, seq: streamSequence, headers: headersOf(message), data };
}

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
import { type AckInfo, jsApi, parseAck } from "../../protocol/base/broker-subjects.ts";
import { CotalError, ErrorCode, Outcome, notExecuted, toCotalError } from "../../protocol/base/errors.ts";
import { API_TIMEOUT_MS, apiRequest } from "../api.ts";
import type { Connection } from "../connection/connection.ts";
import { ApiCode, apiNumber } from "../errors.ts";
import { newInbox } from "../connection/inbox.ts";
import { headersOf } from "../headers.ts";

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
  const connectionLost = closed.then(() => {
    throw new CotalError(ErrorCode.Unavailable, `${operation}: the scanner's connection is closed`, {
      outcome: Outcome.NotExecuted,
      next: "try again once the authority plane is reacquired",
    });
  });
  connectionLost.catch(() => undefined);

  const remove = async (): Promise<void> => {
    try {
      await apiRequest(nc, jsApi.consumerDelete(stream, consumer), operation);
    } catch (error) {
      if (apiNumber(error) !== ApiCode.ConsumerNotFound) throw error;
    }
  };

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
    new Promise((resolve, reject) => {
      const inbox = newInbox(nc);
      let count = 0;
      const end = (error?: unknown): void => {
        clearTimeout(stalled);
        subscription.unsubscribe();
        if (error === undefined) resolve();
        else reject(toCotalError(error));
      };
      const stalled = setTimeout(
        () => end(incompleteError(operation, "the broker stopped responding")),
        API_TIMEOUT_MS,
      );
      const pull = (): void =>
        nc.publish(jsApi.next(stream, consumer), JSON.stringify({ batch: BATCH_SIZE, no_wait: true }), {
          reply: inbox,
        });
      const onMessage = (message: Msg): void => {
        // Only status messages arrive on the reply subject.
        if (message.subject === inbox) {
          return end(
            message.headers?.code === 404 ? undefined : incompleteError(operation, "the broker aborted the pull"),
          );
        }
        const ack = parseAck(message.reply);
        if (ack?.consumerSequence !== count + 1) return end(incompleteError(operation, "a row was lost in transit"));
        count += 1;
        onEntry(entryOf(message, ack));
        stalled.refresh();
        if (count % BATCH_SIZE === 0) pull();
      };
      const subscription = nc.subscribe(inbox, {
        callback: (error, message) => {
          try {
            if (error === null) onMessage(message);
            else end(error);
          } catch (thrown) {
            end(thrown);
          }
        },
      });
      connectionLost.catch(end);
      pull();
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
      const result = previousScan.then(() => Promise.race([run(filters, onEntry), connectionLost]));
      previousScan = result.catch(() => undefined);
      return result;
    },
  };
}

function entryOf(message: Msg, { streamSequence }: AckInfo): ScannedEntry {
  const { subject, data } = message;
  return { subject, seq: streamSequence, headers: headersOf(message), data };
}

function incompleteError(operation: string, why: string): CotalError {
  return notExecuted(ErrorCode.Unavailable, `${operation}: ${why}`, "try again");
}

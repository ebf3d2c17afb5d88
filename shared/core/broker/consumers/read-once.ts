/** Reads a temporary consumer that needs no acknowledgements. The read either misses no message or fails. */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { BrokerStatus } from "../headers.ts";
import { type AckInfo, parseAck } from "../../contract/broker-subjects.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../contract/errors.ts";
import { API_TIMEOUT_MS } from "../api.ts";
import { newInbox } from "../connection/inbox.ts";

type Next = "wait" | "pull" | "done";

export type ReadOnce = {
  /** Names the read in errors. */
  readonly operation: string;
  /** The consumer's pull subject, and the body of each pull. */
  readonly subject: string;
  readonly request: string;
  readonly onMessage: (message: Msg, ack: AckInfo) => Next;
  /** The next step after each expected status code. Other codes fail the read. */
  readonly statuses: Readonly<Record<number, Next>>;
  /** Fails the read with the signal's reason. */
  readonly signal?: AbortSignal;
};

const RETRY_MS = 20;

export function readOnce(nc: NatsConnection, options: ReadOnce): Promise<void> {
  return new Promise((resolve, reject) => {
    const { signal } = options;
    signal?.throwIfAborted();
    const inbox = newInbox(nc);
    let count = 0;
    let retry: NodeJS.Timeout | undefined;
    const end = (error?: unknown): void => {
      clearTimeout(stalled);
      clearTimeout(retry);
      signal?.removeEventListener("abort", onAbort);
      subscription.unsubscribe();
      if (error === undefined) resolve();
      else reject(toCotalError(error));
    };
    const onAbort = (): void => end(signal?.reason);
    const fail = (why: string): void =>
      end(notExecuted(ErrorCode.Unavailable, `${options.operation}: ${why}`, "try again"));
    const pull = (): void => {
      try {
        nc.publish(options.subject, options.request, { reply: inbox });
      } catch (thrown) {
        end(thrown);
      }
    };
    const proceed = (next: Next): void => {
      stalled.refresh();
      if (next === "pull") pull();
      else if (next === "done") end();
    };
    const onStatus = (code = 0): void => {
      const next = options.statuses[code];
      if (next !== undefined) return proceed(next);
      if (code !== BrokerStatus.NoResponders || count > 0)
        return fail(`the broker aborted the pull with status ${code}`);
      // In a cluster, the reply that a consumer was created can arrive before this server has a route to it.
      retry = setTimeout(pull, RETRY_MS);
    };
    const onMessage = (message: Msg): void => {
      const ack = parseAck(message.reply);
      // A stored message always has an ack subject, so its headers cannot pass for a status.
      if (ack === undefined) return onStatus(message.headers?.code);
      if (ack.consumerSequence !== count + 1) return fail("a message was lost in transit");
      count += 1;
      proceed(options.onMessage(message, ack));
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
    const stalled = setTimeout(() => fail("the broker stopped responding"), API_TIMEOUT_MS);
    signal?.addEventListener("abort", onAbort);
    pull();
  });
}

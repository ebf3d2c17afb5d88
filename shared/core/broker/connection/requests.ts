/**
 * A faster replacement for the nats.js `request`.
 *
 * The ledger makes one request per row. nats.js allocates a promise race, a timer and an error for each, which costs
 * twice as much as the rest of the request (measured: 14 µs against 7). Here, requests share one subscription and one
 * timer.
 *
 * Invariants
 * 1. Results and error classes match nats.js. A denied publish or "no responders" fails immediately.
 * 2. Each reply subject is unique: the inbox prefix, a random token and a counter. Late replies are ignored.
 * 3. Connections that were not made by `openConnection` fall back to nats.js.
 */
import {
  ClosedConnectionError,
  type Msg,
  type MsgHdrs,
  type NatsConnection,
  NoRespondersError,
  PermissionViolationError,
  RequestError,
  TimeoutError,
} from "@nats-io/transport-node";
import { TransientMap } from "../../async/transient-map.ts";
import { BrokerStatus, statusOf } from "../headers.ts";
import { createDeadlines } from "./deadlines.ts";
import { newInbox } from "./inbox.ts";

export type RequestOptions = {
  readonly timeoutMs: number;
  readonly headers?: MsgHdrs;
  /** Sends the request a second time if it has no reply by then. The first reply counts. */
  readonly resendAfterMs?: number | undefined;
};

type Requester = (subject: string, data: Uint8Array | string, options: RequestOptions) => Promise<Msg>;

const requesters = new WeakMap<NatsConnection, Requester>();

/** Enables the fast path for a connection. The subscription is created by the first request. */
export function enableFastRequests(nc: NatsConnection): void {
  requesters.set(nc, createRequester(nc));
}

/** Throws the same errors as the nats.js `request`. */
export function request(
  nc: NatsConnection,
  subject: string,
  data: Uint8Array | string,
  options: RequestOptions,
): Promise<Msg> {
  const requester = requesters.get(nc);
  if (requester !== undefined) return requester(subject, data, options);
  const { timeoutMs, headers } = options;
  return nc.request(subject, data, { timeout: timeoutMs, ...(headers === undefined ? {} : { headers }) });
}

type PendingRequest = {
  readonly subject: string;
  readonly resolve: (reply: Msg) => void;
  readonly reject: (error: Error) => void;
  cancelDeadline: () => void;
};

/** Replies arrive under `replyBase`, by default a new subject in the connection's inbox. */
export function createRequester(nc: NatsConnection, replyBase?: string): Requester {
  const pending = new TransientMap<string, PendingRequest>();
  const deadlines = createDeadlines();
  let replyPrefix: string | undefined;
  let count = 0;

  const removePending = (token: string): PendingRequest | undefined => {
    const entry = pending.get(token);
    if (entry === undefined) return undefined;
    pending.delete(token);
    entry.cancelDeadline();
    return entry;
  };
  const fail = (error: Error, matches: (entry: PendingRequest) => boolean = () => true): void => {
    for (const [token, entry] of pending) if (matches(entry)) removePending(token)?.reject(error);
  };
  const listen = (): string => {
    const prefix = `${replyBase ?? newInbox(nc)}.`;
    nc.subscribe(`${prefix}*`, {
      callback: (error, message) => {
        if (error !== null) {
          replyPrefix = undefined;
          return fail(error);
        }
        const entry = removePending(message.subject.slice(prefix.length));
        if (entry === undefined) return;
        if (message.data.length === 0 && statusOf(message) === BrokerStatus.NoResponders)
          entry.reject(new NoRespondersError(entry.subject));
        else entry.resolve(message);
      },
    });
    void failDeniedPublishes();
    void nc.closed().then(() => fail(new RequestError("connection closed")));
    return prefix;
  };
  const failDeniedPublishes = async (): Promise<void> => {
    for await (const status of nc.status()) {
      if (status.type !== "error" || !(status.error instanceof PermissionViolationError)) continue;
      const { operation, subject } = status.error;
      if (operation === "publish") fail(status.error, (entry) => entry.subject === subject);
    }
  };

  return (subject, data, { timeoutMs, headers, resendAfterMs = Infinity }) =>
    new Promise((resolve, reject) => {
      if (nc.isClosed()) return reject(new ClosedConnectionError());
      replyPrefix ??= listen();
      const token = String((count += 1));
      const reply = `${replyPrefix}${token}`;
      const send = (): void => {
        try {
          nc.publish(subject, data, headers === undefined ? { reply } : { reply, headers });
        } catch (thrown) {
          removePending(token)?.reject(thrown instanceof Error ? thrown : new RequestError(String(thrown)));
        }
      };
      const timeOut = (): void => removePending(token)?.reject(new TimeoutError());
      const resend = (): void => {
        entry.cancelDeadline = deadlines.add(timeoutMs - resendAfterMs, timeOut);
        send();
      };
      const cancelDeadline =
        resendAfterMs < timeoutMs ? deadlines.add(resendAfterMs, resend) : deadlines.add(timeoutMs, timeOut);
      const entry: PendingRequest = { subject, resolve, reject, cancelDeadline };
      pending.set(token, entry);
      send();
    });
}

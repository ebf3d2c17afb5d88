/**
 * Request/reply transport for endpoint commands (the "rails" of §13.2). Contracts are handled above it, in `caller.ts`
 * and `endpoint-client.ts`.
 *
 * Invariants
 * 1. Each outstanding request has its own nonce, whose reply subject is subscribed to before publishing. §13.2 forbids one
 *    subscription for all nonces. Once a request ends, further replies to it are ignored, even if the next request uses
 *    the nonce again (`reply-subscriptions.ts`), which it never does in strict mode.
 * 2. Services derive the reply subject from the request subject. The NATS reply-to is a separate subject in the
 *    caller's inbox, where services cannot publish, so a "no responders" status there must come from the broker.
 * 3. The responder is identified by the reply subject. A reply from an older epoch than one already seen is rejected as
 *    stale. The error's `outcome` still says whether the command ran.
 * 4. Requests beyond `maxPending` are rejected before they are sent.
 * 5. Nothing is retried here. A call that is overdue is passed to `recovery.ts`, if the transport was made there.
 */
import type { Msg, NatsConnection, Subscription } from "@nats-io/transport-node";
import { TransientMap } from "../../core/async/transient-map.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import { isStrict } from "../../core/strict.ts";
import { type RandomBytes, generateNonce, type Caller } from "../../core/contract/principals.ts";
import { type AwaitedCall, readAnswer } from "../contract/wire/answer.ts";
import { tailOf } from "../contract/wire/rails.ts";
import { type CallSubjects, createCallSubjects } from "./call-subjects.ts";
import type { DenialWatch } from "../../core/broker/connection/denials.ts";
import { createDeadlines } from "../../core/broker/connection/deadlines.ts";
import { enablePooledWrites } from "../../core/broker/connection/nats-adapter/pooled-writes.ts";
import { type ReplySubscription, ReplySubscriptions, recipientsOf } from "./reply-subscriptions.ts";
import {
  closedAfterSend,
  closedBeforeSend,
  deniedCall,
  deniedReply,
  commandLabel,
  noRespondersError,
  callTimeoutError,
  tooManyPending,
} from "./call-errors.ts";
import { KnownEpochs } from "./epochs.ts";
import { waitForDenials } from "./flush.ts";
import { type TransportRequest, type TransportResponse, checkDeadline, encodeRequest } from "./request.ts";
import { BrokerStatus, statusOf } from "../../core/broker/headers.ts";

export type TransportOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly caller: Caller;
  /** The caller's display name, sent in each request's `from` field. */
  readonly name: string;
  readonly inboxPrefix: string;
  readonly denials: DenialWatch;
  readonly random: RandomBytes;
  /** Maximum number of requests awaiting a reply. */
  readonly maxPending?: number;
  /** Shared by the transports of one caller. By default the transport has its own. */
  readonly epochs?: KnownEpochs;
};

const MAX_PENDING = 1024;

export type { TransportResponse };

/** A call whose request or reply may have been lost. */
export type OverdueCall = {
  readonly request: TransportRequest & { readonly id: string };
  readonly attempt: number;
  readonly ageMs: () => number;
  readonly leftMs: () => number;
  /** Aborts when the call has its result or error. */
  readonly ended: AbortSignal;
  /** Ignores any reply to the original request from now on. */
  readonly stopListening: () => void;
};

type Recovery = {
  readonly nextAttempt: () => number;
  /** A call is overdue after this time, or after a reconnect. */
  readonly overdueMs: (endpoint: string) => number;
  /** If it resolves with `undefined`, the call keeps waiting for its original reply. */
  readonly recoverOverdue: (call: OverdueCall) => Promise<TransportResponse | undefined>;
};

export type GatherHandlers = {
  /** Receives each reply, not yet validated. */
  readonly onReply: (subject: string, bytes: Uint8Array) => void;
  /** Called if the request is denied, there are no responders, or the connection closes. */
  readonly onEnd: (error: CotalError) => void;
};

export type RequestTransport = {
  readonly space: string;
  /** Sends a request and waits for one reply. */
  readonly ask: (request: TransportRequest, deadlineMs: number) => Promise<TransportResponse>;
  /** Publishes without expecting a reply. Flushes, so that a broker rejection is reported. */
  readonly cast: (request: TransportRequest, deadlineMs: number, onNoResponders?: () => void) => Promise<void>;
  /** Publishes and passes on every reply until `stop` is called. Validate replies with `readAnswer` and `awaited`. */
  readonly gather: (
    request: TransportRequest,
    deadlineMs: number,
    handlers: GatherHandlers,
  ) => { readonly stop: () => void; readonly awaited: AwaitedCall };
  readonly pending: () => number;
};

type ExpectedReplies = "none" | "one" | "many";
type RequestHandlers = {
  readonly onNoResponders: () => void;
  readonly onReconnect?: () => void;
  readonly onEnd: (error: CotalError) => void;
};
type PendingRequest = {
  readonly handlers: RequestHandlers;
  readonly subjects: CallSubjects;
  readonly label: string;
  readonly onReply: ((message: Msg) => void) | undefined;
};

export function createTransport(options: TransportOptions, recovery?: Recovery): RequestTransport {
  const { nc, space, caller, denials, maxPending = MAX_PENDING, epochs = new KnownEpochs() } = options;
  enablePooledWrites(nc);
  const subjectsOf = createCallSubjects(space, caller);
  const replies = new ReplySubscriptions(isStrict() ? 0 : maxPending);
  const deadlines = createDeadlines();
  /** Pending requests by nonce. */
  const pending = new TransientMap<string, PendingRequest>();
  // Unique per transport, because the broker sends "no responders" to only one matching subscription of a connection.
  const noRespondersPrefix = `${options.inboxPrefix}.nr.${generateNonce(options.random).slice(0, 8)}.`;
  let noRespondersSubscription: Subscription | undefined;
  /** On first use, starts watching for "no responders" and denials. Their subjects end in the request's nonce. */
  const listen = (): void => {
    if (noRespondersSubscription !== undefined) return;
    noRespondersSubscription = nc.subscribe(`${noRespondersPrefix}*`, {
      callback: (error, message) => {
        if (error !== null || statusOf(message) !== BrokerStatus.NoResponders) return;
        pending.get(message.subject.slice(noRespondersPrefix.length))?.handlers.onNoResponders();
      },
    });
    // A denial is a permission violation reported by the broker. Returning true marks it as handled.
    denials.claim(({ operation, subject }) => {
      const denied = pending.get(subject.slice(subject.lastIndexOf(".") + 1));
      if (denied === undefined) return false;
      const { label, handlers, subjects } = denied;
      if (operation === "publish" && subject === subjects.request) handlers.onEnd(deniedCall(label, subject));
      else if (operation === "subscription" && subject === subjects.reply) handlers.onEnd(deniedReply(label, subject));
      else return false;
      return true;
    });
    void nc.closed().then(() => {
      for (const { handlers, label } of pending.values()) handlers.onEnd(closedAfterSend(label));
    });
    if (recovery !== undefined) void reportReconnects();
  };
  const reportReconnects = async (): Promise<void> => {
    for await (const { type } of nc.status()) {
      if (type === "reconnect") for (const { handlers } of pending.values()) handlers.onReconnect?.();
    }
  };

  /** The subscription outlives its request, so its callback refers only to the nonce. */
  const subscribeToReply = (subject: string, nonce: string, recipients: string): ReplySubscription => {
    const subscription = nc.subscribe(subject, {
      callback: (error, message) => {
        if (error === null) pending.get(nonce)?.onReply?.(message);
      },
    });
    return replies.add({ nonce, recipients, subscription });
  };

  /** Subscribes to the reply subject, then publishes. The caller must call `close` on the result. */
  const send = (
    request: TransportRequest,
    expected: ExpectedReplies,
    deadlineMs: number | undefined,
    handlers: RequestHandlers,
    onReply?: (message: Msg) => void,
  ) => {
    const { address } = request;
    const label = commandLabel(address.endpoint, address.command);
    if (nc.isClosed() || nc.isDraining()) throw closedBeforeSend(label);
    if (pending.size >= maxPending) throw tooManyPending(label, maxPending);
    const recipients = recipientsOf(address);
    const idle = expected === "one" ? replies.findIdle(recipients) : undefined;
    const nonce = idle?.nonce ?? generateNonce(options.random);
    const replyExpected = expected !== "none";
    // An instance may know this nonce from an earlier call, so it must not be able to predict the id.
    const id = request.id ?? generateNonce(options.random);
    const attempt = request.id === undefined ? undefined : recovery?.nextAttempt();
    const subjects = subjectsOf(address, nonce);
    const payload = encodeRequest(options, request, { id, attempt, replyExpected, deadlineMs }, label);
    listen();
    pending.set(nonce, { handlers, subjects, label, onReply });
    let reply = idle && replies.reuse(idle);
    let isOpen = true;
    // The nonce may belong to another call by the time that this is called again.
    const end = (wasAnswered: boolean): void => {
      if (!isOpen) return;
      isOpen = false;
      pending.delete(nonce);
      if (reply !== undefined) replies.release(reply, { wasAnswered });
    };
    const close = (): void => end(false);
    try {
      if (replyExpected) reply ??= subscribeToReply(subjects.reply, nonce, recipients);
      nc.publish(subjects.request, payload, { reply: `${noRespondersPrefix}${nonce}` });
      replies.flush();
    } catch (cause) {
      close();
      throw closedBeforeSend(label, cause);
    }
    const awaited: AwaitedCall = {
      space,
      endpoint: address.endpoint,
      id,
      ...tailOf(caller, nonce),
      ...(request.bind === undefined ? {} : { bind: request.bind }),
    };
    return { close, end, awaited, label, attempt, isNonceReused: idle !== undefined };
  };

  return {
    space,
    pending: () => pending.size,
    ask: async (request, deadlineMs) => {
      checkDeadline(deadlineMs);
      return new Promise((resolve, reject) => {
        const settle = (end: () => void): void => {
          cancelDeadline();
          recovering?.abort();
          sent?.close();
          end();
        };
        const fail = (error: unknown): void => settle(() => reject(error));
        const sentAt = performance.now();
        const sentAtDate = Date.now();
        let recovering: AbortController | undefined;
        const leftMs = (): number => Math.max(1, Math.ceil(sentAt + deadlineMs - performance.now()));
        const recover = (): void => {
          if (sent === undefined || recovering !== undefined) return;
          recovering = new AbortController();
          const call: OverdueCall = {
            request: { ...request, id: sent.awaited.id },
            attempt: sent.attempt ?? 0,
            // The monotonic clock stops while the machine is suspended, and the other one can be set back.
            ageMs: () => Math.max(performance.now() - sentAt, Date.now() - sentAtDate),
            leftMs,
            ended: recovering.signal,
            stopListening: sent.close,
          };
          recovery?.recoverOverdue(call).then((response) => response && settle(() => resolve(response)), fail);
        };
        const handlers: RequestHandlers = {
          onReconnect: recover,
          onEnd: fail,
          onNoResponders: () => fail(noRespondersError(request.address.endpoint, sent?.label ?? "")),
        };
        const onReply = (message: Msg): void => {
          if (sent === undefined) return;
          const { awaited } = sent;
          const answer = readAnswer(awaited, message.subject, message.data);
          if (!answer.ok && answer.isForAnotherCall === true && sent.isNonceReused) return;
          sent.end(answer.ok);
          settle(() => {
            if (!answer.ok) return reject(answer.error);
            try {
              resolve(epochs.requireCurrent(awaited.endpoint, answer));
            } catch (thrown) {
              reject(thrown);
            }
          });
        };
        let sent: ReturnType<typeof send> | undefined;
        try {
          sent = send(request, "one", deadlineMs, handlers, onReply);
        } catch (thrown) {
          return reject(thrown);
        }
        const { label } = sent;
        const timeOut = (): void => fail(callTimeoutError(label, deadlineMs));
        const onOverdue = (): void => {
          cancelDeadline = deadlines.add(leftMs(), timeOut);
          recover();
        };
        const overdueMs = recovery?.overdueMs(request.address.endpoint) ?? Infinity;
        let cancelDeadline =
          overdueMs < deadlineMs ? deadlines.add(overdueMs, onOverdue) : deadlines.add(deadlineMs, timeOut);
      });
    },
    cast: async (request, deadlineMs, onNoResponders) => {
      checkDeadline(deadlineMs);
      let failure: CotalError | undefined;
      const sent = send(request, "none", undefined, {
        onEnd: (error) => void (failure ??= error),
        onNoResponders: () => onNoResponders?.(),
      });
      try {
        await waitForDenials(nc, deadlineMs, sent.label);
      } finally {
        sent.close();
      }
      if (failure !== undefined) throw failure;
    },
    gather: (request, deadlineMs, handlers) => {
      checkDeadline(deadlineMs);
      const sent = send(
        request,
        "many",
        deadlineMs,
        {
          onEnd: handlers.onEnd,
          onNoResponders: () => handlers.onEnd(noRespondersError(request.address.endpoint, sent.label)),
        },
        (message) => handlers.onReply(message.subject, message.data),
      );
      return { stop: sent.close, awaited: sent.awaited };
    },
  };
}

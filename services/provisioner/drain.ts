/**
 * Runs a handler on each message of a service's durable consumer, by default one at a time. It needs a connection in
 * the store account, because it pulls in batches and the front account's import passes only one reply per pull.
 *
 * Invariants
 * 1. Delivery is at least once: a message is acknowledged only after it was handled.
 * 2. The broker's status messages, such as 408, are recognised by having the pull's inbox as their subject, because a
 *    publisher can forge a status line or an empty body.
 * 3. After any failure, the durable is verified or recreated (§13.9), and consumption resumes.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { BrokerStatus, headerNamesOf, statusOf } from "../../shared/core/broker/headers.ts";
import { pause, waitAtMost } from "../../shared/core/async/wait.ts";
import { AckBody, jsApi, nakBody, parseAck } from "../../shared/core/contract/broker-subjects.ts";
import type { ConsumerSpec } from "../../shared/core/broker/consumers/durables.ts";
import { ensureConsumer } from "../../shared/core/broker/streams/ensure.ts";
import { newInbox } from "../../shared/core/broker/connection/inbox.ts";
import { ackTimeMs, shortAckSubject } from "../../shared/core/contract/ack-subject.ts";

/** `done` acknowledges the message, `never` terminates it, and `later` NAKs it. */
export type HandlerVerdict = "done" | "never" | "later";

export type PulledMessage = {
  readonly subject: string;
  readonly data: Uint8Array;
  /** `undefined` if the headers do not parse. */
  readonly headerNames: readonly string[] | undefined;
  readonly seq: number;
  /** When the message was stored, in epoch milliseconds. */
  readonly timeMs: number;
};

export type DrainOptions = {
  readonly nc: NatsConnection;
  readonly spec: ConsumerSpec;
  /** Handles messages as they arrive, up to the consumer's `max_ack_pending` at once. */
  readonly concurrent?: boolean;
  /** Never rejects. */
  readonly handle: (message: PulledMessage) => Promise<HandlerVerdict>;
  /** Called when binding or pulling fails, before the retry. */
  readonly onFault: (thrown: unknown) => void;
};

export type Draining = {
  /** Resolves after the first attempt to create or verify the durable, even if it failed. */
  readonly begun: Promise<void>;
  /** Stops pulling, waits briefly for the current message and NAKs the rest. */
  readonly stop: () => Promise<void>;
};

const EXPIRES_MS = 5000;
/** Extra time for the broker to report a pull's expiry. */
const GRACE_MS = 2000;
const RETRY_MS = 1000;
/** Bounds `stop` when the broker is unresponsive. */
const STOP_MS = 2000;
const NAK_DELAY_MS = 500;

export function drain(options: DrainOptions): Draining {
  const stopping = new AbortController();
  const firstAttempt = ensureDurable(options);
  const ended = run(options, stopping.signal, firstAttempt);
  return {
    begun: firstAttempt.then(() => undefined),
    stop: async () => {
      stopping.abort();
      await waitAtMost(ended, STOP_MS);
    },
  };
}

/** Creates or verifies the durable. Returns false on failure. */
async function ensureDurable({ nc, spec, onFault }: DrainOptions): Promise<boolean> {
  try {
    await ensureConsumer(nc, spec);
    return true;
  } catch (thrown) {
    onFault(thrown);
    return false;
  }
}

async function run(options: DrainOptions, stopping: AbortSignal, firstAttempt: Promise<boolean>): Promise<void> {
  const { nc, onFault } = options;
  const running = new Set<Promise<void>>();
  let isDurableReady = await firstAttempt;
  while (!stopping.aborted && !nc.isClosed()) {
    try {
      isDurableReady = (isDurableReady || (await ensureDurable(options))) && (await pull(options, stopping, running));
    } catch (thrown) {
      isDurableReady = false;
      if (!stopping.aborted) onFault(thrown);
    }
    if (!isDurableReady) await pause(RETRY_MS, stopping);
  }
  await Promise.all(running);
}

/** Sends one pull and handles its messages. Returns false after no response or an error: the durable may be gone. */
async function pull(
  { nc, spec, handle, concurrent, onFault }: DrainOptions,
  stopping: AbortSignal,
  running: Set<Promise<void>>,
): Promise<boolean> {
  const batch = spec.config.max_batch;
  const inbox = newInbox(nc);
  const subscription = nc.subscribe(inbox, { max: batch + 1 });
  const end = (): void => void subscription.drain().catch(() => undefined);
  stopping.addEventListener("abort", end, { once: true });
  const timeout = setTimeout(() => subscription.unsubscribe(), EXPIRES_MS + GRACE_MS);
  let remaining = batch;
  let answered = stopping.aborted;
  try {
    const body = { batch, expires: EXPIRES_MS * 1_000_000 };
    nc.publish(jsApi.next(spec.stream, spec.name), JSON.stringify(body), { reply: inbox });
    for await (const message of subscription) {
      if (message.subject === inbox) {
        const code = statusOf(message);
        // Either means that the durable exists and is empty.
        return code === BrokerStatus.PullExpired || code === BrokerStatus.NoMessages;
      }
      answered = true;
      timeout.refresh();
      const handled = handleAndAck(nc, message, stopping.aborted ? redeliverLater : handle);
      if (concurrent === true) {
        const work = handled.catch(onFault).finally(() => running.delete(work));
        running.add(work);
      } else await handled;
      remaining -= 1;
      if (remaining === 0) return true;
    }
    return answered || stopping.aborted;
  } finally {
    clearTimeout(timeout);
    stopping.removeEventListener("abort", end);
    subscription.unsubscribe();
  }
}

const redeliverLater = (): Promise<HandlerVerdict> => Promise.resolve("later");

async function handleAndAck(nc: NatsConnection, message: Msg, handle: DrainOptions["handle"]): Promise<void> {
  const { subject, data, reply } = message;
  const seq = parseAck(reply)?.streamSequence;
  if (reply === undefined || seq === undefined) return;
  const verdict = await handle({ subject, data, headerNames: headerNamesOf(message), seq, timeMs: ackTimeMs(reply) });
  nc.publish(shortAckSubject(reply), ACK_BODY[verdict]);
}

const ACK_BODY: Readonly<Record<HandlerVerdict, string>> = {
  done: AckBody.Ack,
  never: AckBody.Term,
  later: nakBody(NAK_DELAY_MS),
};

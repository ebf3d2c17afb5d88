/**
 * Answers liveness probes: the requests with which clients check that a service is running (§6.1).
 *
 * Invariants
 * 1. A probe is dropped and counted if its reply subject is missing or not under its own subject, or if it is a stored
 *    message that the broker was tricked into sending here (§5).
 * 2. `instance` is a random value, generated again for every subscription and after every disconnect.
 * 3. A reply contains only the service (`plane`), state and instance. A state that cannot be determined is `unknown`.
 * 4. Concurrent probes share one read of the state, which starts after they arrived.
 */
import type { Msg, NatsConnection, Subscription } from "@nats-io/transport-node";
import pLimit from "p-limit";
import { type RandomBytes, generateNonce } from "../core/contract/principals.ts";
import { LIVE_QUEUE, type ProbedService, isReplyUnder, spaceSubjects } from "../core/contract/subjects.ts";
import type { LivenessAnswer, ResponderState } from "../messaging/contract/liveness.ts";
import { reasonToDropRequest } from "./forged-requests.ts";

/** §6.1 sets no minimum length. */
const PROBE_NONCE = /^[\w-]{1,64}$/;

export type LivenessOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly service: ProbedService;
  /** Reads this process's state. */
  readonly verdict: () => Promise<ResponderState>;
  readonly onDropped: (reason: string) => void;
  readonly random: RandomBytes;
};

export type Liveness = {
  /** Subscribes to probes with a new instance value. */
  readonly bind: () => void;
  readonly unbind: () => void;
  /** Call on disconnect. An active subscription is rebound with a new instance value. */
  readonly disconnected: () => void;
};

export function createLiveness({ nc, space, service, verdict, onDropped, random }: LivenessOptions): Liveness {
  const subjects = spaceSubjects(space);
  let bound: { readonly subscription: Subscription; readonly instance: string } | undefined;
  const read = coalesce(async () => {
    try {
      return await verdict();
    } catch {
      return "unknown" as const;
    }
  });

  const respond = async (reply: string, instance: string): Promise<void> => {
    const response: LivenessAnswer = { plane: service, responder: await read(), instance };
    try {
      nc.publish(reply, JSON.stringify(response));
    } catch {
      // The connection is closed, so the probe times out.
    }
  };
  const receive = (instance: string) => (error: Error | null, message: Msg) => {
    if (error !== null) return;
    const { subject, reply } = message;
    if (reply === undefined || !isReplyUnder(subject, reply, PROBE_NONCE))
      return onDropped("its reply subject is not under its request subject");
    const reason = reasonToDropRequest(message);
    if (reason !== undefined) return onDropped(reason);
    void respond(reply, instance);
  };
  const unbind = (): void => {
    const previous = bound;
    bound = undefined;
    try {
      previous?.subscription.unsubscribe();
    } catch {
      // The connection is already closed.
    }
  };
  const bind = (): void => {
    unbind();
    if (nc.isClosed()) return;
    const instance = generateNonce(random);
    const subscription = nc.subscribe(subjects.liveServe(service), {
      queue: LIVE_QUEUE(service),
      callback: receive(instance),
    });
    bound = { subscription, instance };
  };
  return {
    bind,
    unbind,
    disconnected: () => {
      if (bound !== undefined) bind();
    },
  };
}

/** Runs one read at a time. Callers that arrive during a read share the next one. */
function coalesce<T>(read: () => Promise<T>): () => Promise<T> {
  const serially = pLimit(1);
  let queued: Promise<T> | undefined;
  return () =>
    (queued ??= serially(() => {
      queued = undefined;
      return read();
    }));
}

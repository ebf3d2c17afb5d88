/**
 * Serves takes (§8.1): the core NATS requests with which a role holder claims a request. Delivery processes share them
 * through a queue group.
 *
 * Invariants
 * 1. A take is dropped and counted if its reply subject is not under its own subject, or if it is a stored message that
 *    a client made the broker deliver here by naming this subject as its reply subject.
 * 2. The role and holder come from the subject, which the broker has authorised. A body that names another holder gets
 *    `mismatch`.
 * 3. Concurrency is limited overall and per holder. Takes over the limit get `busy`.
 * 4. An invalid body or a storage failure gets a reply and never crashes the process.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { waitSettled } from "../../../shared/core/async/wait.ts";
import { isBounded } from "../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { reasonToDropRequest } from "../../../shared/daemon/forged-requests.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import {
  TAKE_QUEUE,
  type TakeSubject,
  isReplyUnder,
  parseTake,
  spaceSubjects,
} from "../../../shared/core/contract/subjects.ts";
import { type TakeReply, TakeRequest } from "../../../shared/messaging/contract/anycast.ts";
import { createConcurrencySlots } from "../../../shared/endpoints/server/concurrency-slots.ts";
import { type Requests, rejectedTake } from "./takes.ts";

export type RailEvent =
  | { readonly kind: "answered"; readonly result: string; readonly milliseconds: number }
  | { readonly kind: "dropped"; readonly why: string }
  | { readonly kind: "failed"; readonly cause: unknown };

export type RailOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly requests: Pick<Requests, "take">;
  readonly concurrency: number;
  readonly perHolder: number;
  readonly onEvent: (event: RailEvent) => void;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

const DRAIN_MS = 300;

export type TakeRail = {
  /** Stops accepting takes and waits until running ones are answered. */
  readonly stop: () => Promise<void>;
};

/** Resolves once the broker has registered the subscription. */
export async function serveTakes(options: RailOptions): Promise<TakeRail> {
  const { nc, space, onEvent, now } = options;
  const slots = createConcurrencySlots(options.concurrency, options.perHolder);
  const running = new Set<Promise<void>>();

  const decide = async ({ role, ...caller }: TakeSubject, data: Uint8Array): Promise<TakeReply> => {
    const holder = dotForm(caller);
    const body = parseBody(data);
    if (body === undefined || body.from.id !== holder) return rejectedTake("mismatch");
    if (!slots.acquire(caller)) return rejectedTake("busy");
    try {
      return await options.requests.take({ role, holder, body });
    } catch (cause) {
      onEvent({ kind: "failed", cause });
      return rejectedTake("busy");
    } finally {
      slots.release(caller);
    }
  };
  const respond = async (message: Msg, reply: string, subject: TakeSubject): Promise<void> => {
    const startedAt = now();
    const response = await decide(subject, message.data);
    try {
      nc.publish(reply, JSON.stringify(response));
    } catch (cause) {
      // The connection is closed. The holder retries and gets the same result.
      return onEvent({ kind: "failed", cause });
    }
    onEvent({ kind: "answered", result: response.ok ? "ok" : response.code, milliseconds: now() - startedAt });
  };
  const receive = (error: Error | null, message: Msg): void => {
    if (error !== null) return;
    const why = dropReason(message);
    const subject = parseTake(message.subject);
    if (why !== undefined || subject === undefined || message.reply === undefined) {
      return onEvent({ kind: "dropped", why: why ?? "it is not on a take subject" });
    }
    const work = respond(message, message.reply, subject);
    running.add(work);
    void work.finally(() => running.delete(work));
  };
  const subscription = nc.subscribe(spaceSubjects(space).takeServe, { queue: TAKE_QUEUE, callback: receive });
  await nc.flush();
  return {
    stop: async () => {
      // A drain does not complete while disconnected.
      await waitSettled(subscription.drain(), DRAIN_MS);
      await Promise.all(running);
    },
  };
}

function dropReason(message: Msg): string | undefined {
  if (!isReplyUnder(message.subject, message.reply)) return "its reply subject is not under its request subject";
  return reasonToDropRequest(message);
}

function parseBody(data: Uint8Array): TakeRequest | undefined {
  const value = parseJson(data);
  return isBounded(value) ? TakeRequest.safeParse(value).data : undefined;
}

/** Tracks a space's role requests (§8.1): records who takes each, notifies its sender, and serves status and cancel. */
import type { NatsConnection } from "@nats-io/transport-node";
import { waitSettled } from "../../../shared/core/async/wait.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import type { DELIVERY_CLUSTER } from "../../../shared/messaging/contract/delivery.ts";
import type { Handlers } from "../../../shared/endpoints/server/serve.ts";
import { createNotices, noticeSubject } from "./notices.ts";
import { type RailEvent, serveTakes } from "./rail.ts";
import { type FindBeginning, type Requests, createRequests } from "./takes.ts";
import { brokerAnycastStore } from "./store.ts";
import { type AnycastSweepResult, startAnycastSweep, sweepAnycast } from "./sweep.ts";
import { type BegunRequest, type Untaken, createUntakenWatch, withBegun } from "./untaken.ts";

export type AnycastEvent =
  | RailEvent
  /** A notice was published: the direct message that tells a sender who took its request. */
  | { readonly kind: "noticed" }
  | { readonly kind: "notice-failed"; readonly cause: unknown }
  /** `untaken` counts, per role, the requests that were delivered to a holder but never taken. */
  | { readonly kind: "swept"; readonly swept: AnycastSweepResult; readonly untaken: readonly Untaken[] }
  | { readonly kind: "sweep-failed"; readonly cause: unknown };

export type AnycastOptions = {
  readonly space: string;
  /** The delivery service's own principal, which sends the notices. */
  readonly me: Principal;
  readonly front: NatsConnection;
  readonly store: NatsConnection;
  /** Maximum takes handled at once, in total and (`perHolder`) from one holder of a role. */
  readonly concurrency: number;
  readonly perHolder: number;
  readonly onEvent: (event: AnycastEvent) => void;
  /** These two know of the requests that were begun in place of a take. */
  readonly findBeginning?: FindBeginning;
  readonly findBegun?: () => Promise<readonly BegunRequest[]>;
  /** For tests: a writer that simulates crashes. */
  readonly writer?: Writer;
  readonly sweepEveryMs?: number;
};

const STOP_MS = 1000;

type Commands = "anycast-status" | "anycast-cancel" | "anycast-takes";

export type Anycast = {
  readonly handlers: Pick<Handlers<typeof DELIVERY_CLUSTER>, Commands>;
  readonly status: Requests["status"];
  /** Starts serving takes and sweeping. */
  readonly start: () => Promise<void>;
  readonly stop: () => Promise<void>;
};

export function createAnycast(options: AnycastOptions): Anycast {
  const { space, me, onEvent } = options;
  const store = brokerAnycastStore(options.store, space, options.writer);
  const notices = createNotices({
    store,
    space,
    me,
    onPublished: () => onEvent({ kind: "noticed" }),
    onFailed: (cause) => onEvent({ kind: "notice-failed", cause }),
  });
  const requests = createRequests({
    store,
    now: Date.now,
    onPendingNotices: notices.enqueue,
    findBeginning: options.findBeginning,
    lastNotice: (sender) => store.lastNotice(noticeSubject(options, sender)),
  });
  const untaken = createUntakenWatch();
  const sweep = async (): Promise<void> => {
    try {
      const swept = await sweepAnycast({ store, requests, notices, now: Date.now });
      const unacked = await store.unackedByRole();
      const isUnexplained = (role: string): boolean => (unacked.get(role) ?? 0) > (swept.taken.get(role) ?? 0);
      const begun = [...unacked.keys()].some(isUnexplained) ? ((await options.findBegun?.()) ?? []) : [];
      const taken = await withBegun(
        store,
        swept.taken,
        begun.filter(({ role }) => isUnexplained(role)),
      );
      onEvent({ kind: "swept", swept, untaken: untaken.observe(unacked, taken) });
    } catch (cause) {
      onEvent({ kind: "sweep-failed", cause });
    }
  };
  const stops: (() => Promise<void>)[] = [];
  return {
    status: requests.status,
    handlers: {
      "anycast-status": (args, { from }) => requests.status(from, args),
      "anycast-cancel": (args, { from }) => requests.cancel(from, args),
      // This `epoch` is not a process epoch but the queue stream's creation time, which every take must quote.
      "anycast-takes": async () => ({ takes: true, epoch: await requests.created() }),
    },
    start: async () => {
      const { front: nc, concurrency, perHolder } = options;
      const now = (): number => performance.now();
      const rail = await serveTakes({ nc, space, requests, concurrency, perHolder, onEvent, now });
      stops.push(rail.stop, startAnycastSweep(sweep, options.sweepEveryMs).stop);
    },
    // Each request's KV row records its unfinished work, so the next process finishes whatever this interrupts.
    stop: async () => {
      const stopFunctions = [...stops.splice(0), notices.stop];
      await waitSettled(Promise.all(stopFunctions.map((stop) => stop())), STOP_MS);
    },
  };
}

/**
 * Opens a session's three consumers (§8): `dm` (direct messages), `role` (role requests) and `durable` (post copies).
 *
 * Invariants
 * 1. An authenticated session only binds to existing durables. In an open space, it creates its own.
 * 2. In an authenticated space, a role request is taken (claimed) before the application sees it (§8.1). A recreated
 *    queue reuses sequences, so a take includes the queue's creation time, which must be fetched before pulling starts.
 * 3. A missing durable (`absence.ts`) causes an event and a read error. It never looks like an empty inbox.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../core/contract/errors.ts";
import { type SpaceNames, dlvDurable, dmDurable, roleDurable, spaceNames } from "../../../core/contract/names.ts";
import { type RandomBytes, generateNonce } from "../../../core/contract/principals.ts";
import { DeliveryKind, spaceSubjects } from "../../../core/contract/subjects.ts";
import { createBackstop } from "./backstop.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { DenialWatch } from "../../../core/broker/connection/denials.ts";
import { type DurableRail, type DurableReader, createDurableReader } from "./durable.ts";
import type { Events } from "../events.ts";
import { type AgentLaunch, openHoldLog } from "./hold-log.ts";
import type { InFlightMessages } from "./in-flight.ts";
import type { Identity } from "../../../identity/client/identity.ts";
import type { InboxItem } from "./item.ts";
import { Lane, type Mailbox } from "./mailbox.ts";
import { createNoticeVerifier } from "../takes/notices.ts";
import { ensureOpenInbox, ensureOpenRole } from "../open-mode.ts";
import type { PullState } from "./pull.ts";
import type { Seen } from "./seen.ts";
import type { ListenOptions } from "../../../sdk/session/types.ts";
import { createTakeRail } from "../takes/take-rail.ts";
import { type Taker, createTaker } from "../takes/takes.ts";
import type { Limits } from "../limits.ts";

export type InboxConsumersOptions = {
  readonly nc: NatsConnection;
  readonly identity: Identity;
  readonly limits: Limits;
  readonly events: Events;
  readonly seen: Seen;
  readonly inFlight: InFlightMessages;
  /** The `owner.actor` whose channel posts are skipped: this session's own, unless it has set `ownPosts`. */
  readonly hidden: string | undefined;
  readonly mailbox: Mailbox<InboxItem>;
  readonly isUp: () => boolean;
  readonly random: RandomBytes;
  readonly denials: DenialWatch;
  readonly call: Call;
  /** Can claim a role request in place of its take. See `../takes/takes.ts`. */
  readonly tryBegin: (item: InboxItem) => Promise<boolean> | undefined;
  /** Reads the daemons' principals from the space settings. */
  readonly daemons: () => Promise<Readonly<Record<string, string>>>;
  readonly launch: AgentLaunch | undefined;
  /** Monotonic milliseconds. */
  readonly now: () => number;
};

export type InboxConsumers = {
  readonly listen: (options?: ListenOptions) => Promise<void>;
  /** Calls `listen` in the background and passes a failure to the inbox reader. */
  readonly listenInBackground: (options: ListenOptions | undefined) => void;
  readonly pauseRole: () => Promise<void>;
  /** Stops fetching role requests for good, but keeps those that it has. Resolves once no further one can arrive. */
  readonly leaveRole: () => Promise<void>;
  /** The result of `leaveRole`, once that has been called. */
  readonly leavingRole: () => Promise<void> | undefined;
  /** Resolves when the session first fetches role requests. */
  readonly roleOpened: Promise<void>;
  /** Changes how many role requests may be unacknowledged at once. */
  readonly holdRoleRequests: (count: number) => void;
  readonly state: (rail: DurableRail) => PullState | "closed";
  /** The number of messages received and not yet acknowledged, over all three consumers. */
  readonly held: () => number;
  readonly reconnected: () => void;
  readonly disconnected: () => void;
  readonly readers: () => readonly DurableReader[];
  /** Prevents more durables from being opened. */
  readonly close: () => void;
};

export function createInboxConsumers(options: InboxConsumersOptions): InboxConsumers {
  const { nc, identity, limits, events, mailbox } = options;
  const { space, principal: me } = identity;
  const names = spaceNames(space);
  const readers = new Map<DurableRail, DurableReader>();
  const notices = createNoticeVerifier(identity.mode === "open" ? undefined : options.daemons);
  let taker: Taker | undefined;
  let roleHeld = limits.roleHeld;
  let closed = false;
  let pausing: Promise<void> | undefined;
  let leaving: Promise<void> | undefined;
  const roleOpened = Promise.withResolvers<void>();

  const stateListener = (rail: DurableRail, durable: string) => (state: PullState, before: PullState) => {
    if (state === "missing") {
      events.emit({ type: "durable-missing", rail, durable });
      mailbox.fail(durableMissingError(durable));
    } else if (before === "missing") {
      events.emit({ type: "durable-back", rail, durable });
      mailbox.recover();
    }
  };
  const open = (rail: DurableRail, durable: string, kind: DeliveryKind, target?: string): void => {
    if (readers.has(rail) || closed) return;
    const isRoleQueue = rail === "role";
    if (isRoleQueue && leaving !== undefined) return;
    if (isRoleQueue) roleOpened.resolve();
    const enqueue = (item: InboxItem): void => mailbox.push(Lane.Durable, item);
    const subject = spaceSubjects(space).dlv(me, identity.uid);
    const copies = { subject, events, deliver: enqueue, hidden: options.hidden, inFlight: options.inFlight };
    const logName = [space, identity.uid, durable, isRoleQueue ? taker?.epoch() : ""].join(" ");
    const reader = createDurableReader({
      nc,
      rail,
      durable,
      events,
      seen: options.seen,
      isUp: options.isUp,
      stream: STREAM[rail](names),
      replyPrefix: `${identity.inboxPrefix}.pull.${generateNonce(options.random)}.`,
      expected: target === undefined ? { space, kind } : { space, kind, target },
      capacity: isRoleQueue ? () => roleHeld : limits.held,
      maxOutstanding: isRoleQueue ? limits.roleHeld : limits.pulls,
      expiresMs: limits.pullExpiresMs,
      idleExpiresMs: limits.idlePullExpiresMs > limits.pullExpiresMs ? limits.idlePullExpiresMs : undefined,
      ackWaitMs: limits.ackWaitMs,
      ...(isRoleQueue && taker !== undefined ? { requiresTake: taker } : {}),
      deliver: (item, hold) => {
        // `verify` labels the delivery service's notices that a role request was taken. It passes every message on.
        if (rail === "dm") return notices.verify(item, enqueue);
        if (!isRoleQueue) return enqueue(item);
        if (taker === undefined) {
          // The mailbox runs this check just before the application gets the request. An open space needs no take, so
          // it only discards a request that `pauseRole` has NAKed in the meantime.
          const isGone = (): boolean => hold.settled();
          return mailbox.pushUnclaimed({ isGone, open: async () => (isGone() ? "gone" : "show") }, item);
        }
        mailbox.pushUnclaimed(
          taker.claimFor(hold, item.id, () => options.tryBegin(item)),
          item,
        );
      },
      ...(rail === "durable" ? { copies: { ...createBackstop(copies), call: options.call } } : {}),
      onState: stateListener(rail, durable),
      log: rail === "durable" ? undefined : openHoldLog(logName, options.launch),
      now: options.now,
    });
    readers.set(rail, reader);
  };

  /** Resolves after the first attempt. If the delivery service is down, retries continue in the background. */
  const openRoleQueue = async (role: string): Promise<void> => {
    const { denials, call } = options;
    const timeoutMs = limits.takeTimeoutMs;
    taker ??= createTaker({
      role,
      call,
      events,
      timeoutMs,
      isUp: options.isUp,
      rail: createTakeRail({ nc, space, role, me, id: identity.id, name: identity.name, denials, timeoutMs }),
      onReady: () => open("role", roleDurable(role), DeliveryKind.Svc, role),
      onRetry: mailbox.retry,
    });
    await taker.begin();
  };

  const listen = async ({ dm = true, role = true, durable = true }: ListenOptions = {}): Promise<void> => {
    const isOpen = identity.mode === "open";
    // Needed even without a joined channel, because mentions are stored for anyone who may read the channel (§4).
    if (durable && !isOpen) open("durable", dlvDurable(me, identity.uid), DeliveryKind.Chat);
    if (dm && !readers.has("dm")) {
      if (isOpen) await ensureOpenInbox(nc, identity);
      open("dm", dmDurable(me, identity.uid), DeliveryKind.Inst, identity.id);
    }
    if (role && pausing !== undefined) await pausing;
    if (!role || identity.role === undefined || readers.has("role")) return;
    if (!isOpen) return openRoleQueue(identity.role);
    await ensureOpenRole(nc, space, identity.role);
    open("role", roleDurable(identity.role), DeliveryKind.Svc, identity.role);
  };

  // `stopPulling` rejects only if the connection drops, which ends the pulls too.
  const stopPullingRole = async (): Promise<void> =>
    readers
      .get("role")
      ?.stopPulling()
      .catch(() => undefined);

  const pauseRole = async (): Promise<void> => {
    const reader = readers.get("role");
    taker?.close();
    taker = undefined;
    await stopPullingRole();
    reader?.nakAll();
    reader?.stop();
    readers.delete("role");
  };

  return {
    listen,
    pauseRole: () => (pausing ??= pauseRole().finally(() => (pausing = undefined))),
    leaveRole: () => (leaving ??= stopPullingRole()),
    leavingRole: () => leaving,
    roleOpened: roleOpened.promise,
    listenInBackground: (listenOptions) => {
      listen(listenOptions).catch((thrown: unknown) => {
        const error = toCotalError(thrown);
        events.emit({ type: "refused", error });
        mailbox.fail(error);
      });
    },
    holdRoleRequests: (count) => {
      roleHeld = count;
      readers.get("role")?.capacityChanged();
    },
    state: (rail) => readers.get(rail)?.state() ?? "closed",
    held: () => [...readers.values()].reduce((sum, reader) => sum + reader.held(), 0),
    disconnected: () => {
      taker?.down();
      for (const reader of readers.values()) reader.disconnected();
    },
    reconnected: () => {
      taker?.up();
      for (const reader of readers.values()) reader.reconnected();
    },
    readers: () => [...readers.values()],
    close: () => {
      closed = true;
      taker?.close();
    },
  };
}

const STREAM: Readonly<Record<DurableRail, (names: SpaceNames) => string>> = {
  dm: ({ dm }) => dm,
  role: ({ task }) => task,
  durable: ({ dlv }) => dlv,
};

export function durableMissingError(durable: string): CotalError {
  return new CotalError(ErrorCode.NotFound, `cannot read the inbox: durable ${durable} does not respond`, {
    outcome: Outcome.NotExecuted,
    next: "run cotal doctor; you can keep reading, and the inbox recovers when the durable does",
  });
}

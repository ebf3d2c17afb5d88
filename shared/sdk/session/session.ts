/**
 * Assembles a session: one identity on one connection to one space.
 *
 * Invariants
 * 1. Input is validated locally, where possible, before connecting or publishing.
 * 2. `closed` reports why the session ended. The application must watch it.
 * 3. A reconnect is visible only as delay and events. Pending sends are resent, pulls and subscriptions are renewed,
 *    and roster watches are marked stale until then.
 */
import { type Connection, type ConnectionStatus, openConnection } from "../../core/broker/connection/connect.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../core/contract/principals.ts";
import { DEFAULT_LIMITS as SPACE_LIMITS } from "../../core/contract/space-settings.ts";
import { ProbedService, spaceSubjects } from "../../core/contract/subjects.ts";
import type { LivenessGrade } from "../../messaging/contract/liveness.ts";
import type { RosterEntry } from "../../messaging/contract/presence.ts";
import { createSentRequests } from "../../messaging/client/takes/sent-requests.ts";
import { callOn } from "../../endpoints/client/caller.ts";
import { createFiles } from "../../messaging/client/files/files.ts";
import { createChannels } from "../../messaging/client/channels/channels.ts";
import { type Outgoing, createComposer } from "../../messaging/client/publish/compose.ts";
import { confirmLoginAfterFreeze } from "../../core/broker/connection/freeze.ts";
import { watchDenials } from "../../core/broker/connection/denials.ts";
import { type Events, createEvents } from "../../messaging/client/events.ts";
import { createInFlightMessages } from "../../messaging/client/inbox/in-flight.ts";
import { historyItems } from "../../messaging/client/channels/history-items.ts";
import { type Identity, identityConnectOptions } from "../../identity/client/identity.ts";
import { createReaders } from "../../messaging/client/inbox/inbox.ts";
import { warningOfOverlap } from "../../messaging/client/inbox/order-warning.ts";
import type { InboxItem } from "../../messaging/client/inbox/item.ts";
import { createInboxConsumers } from "../../messaging/client/inbox/consumers.ts";
import { createMemberships } from "../../messaging/client/channels/memberships.ts";
import { createMailbox } from "../../messaging/client/inbox/mailbox.ts";
import { type SessionOptions, resolveTarget } from "./options.ts";
import { createPresence } from "../../messaging/client/presence/presence.ts";
import { probeService } from "../../messaging/client/presence/liveness-probe.ts";
import { createDeliveryStatus } from "../../messaging/client/publish/delivery-status.ts";
import { createAudienceCache } from "../../messaging/client/publish/audience.ts";
import { resolveName } from "../../messaging/client/publish/recipient.ts";
import { type Receipt, createPublisher } from "../../messaging/client/publish/publisher.ts";
import { createDirectSender } from "../../messaging/client/publish/direct.ts";
import { createPostWindow } from "../../messaging/client/publish/post-window.ts";
import type { Audience } from "../../messaging/contract/recipients-shapes.ts";
import { pooledRandom } from "../../core/random.ts";
import { createEndpointClient } from "../../endpoints/client/endpoint-client.ts";
import { createSessionGoals } from "../../actions/client/session-goals.ts";
import { createRecoveringTransport } from "../../endpoints/client/recovery.ts";
import { withAddedCommands } from "../../endpoints/client/added-commands.ts";
import { watchRestarts, withRestartWait } from "../../endpoints/client/restart-wait.ts";
import { DEFAULT_DEADLINE_MS } from "../../endpoints/contract/wire/envelope.ts";
import { reachOf } from "../../messaging/client/channels/reach.ts";
import { createReads } from "../../messaging/client/reads.ts";
import { type OwnedWatch, readRoster, watchRoster } from "../../messaging/client/presence/roster.ts";
import { createSessionRequests } from "../../requests/client/session-requests.ts";
import { createSeen } from "../../messaging/client/inbox/seen.ts";
import { createDeliveryOutageCheck } from "../../messaging/client/takes/delivery-availability.ts";
import type { Sent, Session, Waiting } from "./types.ts";
import { createHandledReporter } from "../../messaging/client/inbox/handled-reporter.ts";
import { shutDown } from "../../messaging/client/shutdown.ts";
import { openIdentity } from "../../identity/client/user-identity.ts";
import { rememberBroker } from "../../delegation/client/broker-address.ts";
import { rememberConnection } from "./connection-of.ts";
import { rememberRoleControls } from "./role-controls.ts";
import { linkToRunner } from "./runner-link.ts";
import { CLUSTER_PUBLISH_TIMEOUT_MS, type Limits, resolveLimits } from "../../messaging/client/limits.ts";
import { isOptionalDenial } from "../../messaging/client/optional-denials.ts";

/**
 * Authenticates, connects to a space and returns the session. Throws a `CotalError` on failure.
 *
 * By default it keeps retrying while the broker is unreachable; use `signal` or `reconnect` to limit the wait. Call
 * `drain` or `close` when you are done.
 * @see docs/teams/sdk.md#receive-and-reply
 */
export async function connect(options: SessionOptions): Promise<Session> {
  const random = pooledRandom();
  const target = resolveTarget(options);
  const limits = resolveLimits(options.limits);
  const events = createEvents(options.onEvent);
  let handleStatus: ((status: ConnectionStatus) => void) | undefined;
  const connectOptions = {
    reconnect: options.reconnect ?? ({ kind: "endless" } as const),
    onStatus: (status: ConnectionStatus) => {
      emitStatus(events, status);
      handleStatus?.(status);
    },
    ...(options.signal === undefined ? {} : { signal: options.signal }),
  };
  const identity = await openIdentity(target.identity, random, connectOptions);
  const login = {
    servers: target.servers,
    ...identityConnectOptions(identity),
    ...(target.tls && { tls: target.tls }),
  };
  const connection = await openConnection({ ...login, ...connectOptions });
  if (options.credentials.kind === "agent" && connection.info.cluster !== undefined) {
    // Closing a connection would also close its credential provider.
    const { credentialProvider: _, ...secondLogin } = login;
    confirmLoginAfterFreeze(connection, () =>
      openConnection({ ...secondLogin, reconnect: { kind: "bounded", attempts: 1 } }),
    );
  }
  try {
    const built = buildSession({ connection, identity, limits, events, options, random, channels: target.channels });
    handleStatus = built.handleStatus;
    // For features that open a second connection to the same broker.
    rememberBroker(built.session, { servers: target.servers, ...(target.tls && { tls: target.tls }) });
    rememberConnection(built.session, connection.nc);
    return built.session;
  } catch (thrown) {
    await connection.close();
    throw thrown;
  }
}

type SessionDeps = {
  readonly connection: Connection;
  readonly identity: Identity;
  readonly limits: Required<Limits>;
  readonly events: Events;
  readonly options: SessionOptions;
  readonly random: ReturnType<typeof pooledRandom>;
  readonly channels: readonly string[];
};

function buildSession(deps: SessionDeps): {
  readonly session: Session;
  readonly handleStatus: (status: ConnectionStatus) => void;
} {
  const { connection, identity, limits, events, options, random } = deps;
  const { nc, isUp } = connection;
  const { space, principal } = identity;
  // Keep credentials out of the public `me` object.
  const { authenticator: _, credentialProvider: __, connectionName: ___, grantedRole, ...me } = identity;
  const clock = (): number => performance.now();
  // Matches the broker's asynchronous permission violations to the operations that caused them.
  const denials = watchDenials(nc);
  const waitsForElections = connection.info.cluster !== undefined && options.limits?.publishTimeoutMs === undefined;
  const publisher = createPublisher({
    nc,
    denials,
    random,
    isUp,
    inboxPrefix: identity.inboxPrefix,
    // The broker does not enforce the per-agent payload limit on signed-in users, so apply it here. History could not
    // return a larger message.
    maxPayload: () => Math.min(connection.maxPayload, SPACE_LIMITS.agent.payload),
    timeoutMs: waitsForElections ? CLUSTER_PUBLISH_TIMEOUT_MS : limits.publishTimeoutMs,
    maxPending: limits.maxPending,
    maxPendingBytes: limits.maxPendingBytes,
    now: clock,
  });
  const caller = { principal, uid: identity.uid };
  const transport = createRecoveringTransport({
    nc,
    space,
    caller,
    denials,
    random,
    name: identity.name,
    inboxPrefix: identity.inboxPrefix,
  });
  const restarts = watchRestarts(callOn(transport));
  const call = restarts.immediate;
  const reads = createReads(call, limits.readTimeoutMs);
  // The program's own reads wait for a restarting daemon as long as its calls do, unless it has set their timeout.
  const waitingRead = restarts.waiting(options.limits?.readTimeoutMs ?? DEFAULT_DEADLINE_MS);
  const waitingReads = createReads(waitingRead, limits.readTimeoutMs);
  const goals = createSessionGoals({ nc, transport, caller, name: identity.name }, call);
  const compose = createComposer(identity, random, Date.now);
  // `seen` drops duplicate messages. `handled` reports posts received live, so that their stored copies can be skipped.
  const seen = createSeen();
  const handled = createHandledReporter(nc, spaceSubjects(space).handled(principal, identity.uid), denials);
  const inFlight = createInFlightMessages(seen, handled.add);
  const mailbox = createMailbox<InboxItem>({
    liveCapacity: limits.liveCapacity,
    liveBytes: limits.liveBytes,
    onDropped: (item) => {
      events.dropped();
      // Release it so that its durable copy, if there is one, is delivered instead.
      item.nak(0);
    },
  });
  const readers = createReaders(mailbox, events);
  // The sender whose posts are left out of the inbox.
  const hidden = options.ownPosts === true ? undefined : identity.id;
  const channels = createChannels({
    nc,
    space,
    reads,
    events,
    inFlight,
    mailbox,
    hidden,
    mode: identity.mode,
    memberships: identity.mode === "open" ? undefined : createMemberships(call, limits.readTimeoutMs),
    bufferLimits: { count: limits.liveCapacity, bytes: limits.liveBytes },
    now: Date.now,
  });
  const presence = createPresence({
    identity,
    publisher,
    events,
    card: options.card ?? {},
    heartbeatMs: limits.heartbeatMs,
    isUp,
    onHeartbeat: handled.flush,
    now: Date.now,
  });
  let isPresent = options.presence !== false && options.deferPresence !== true;
  const daemons = async () => (await reads.space()).settings.daemons;
  const consumers = createInboxConsumers({
    nc,
    identity,
    limits,
    events,
    seen,
    inFlight,
    hidden,
    mailbox,
    isUp,
    random,
    denials,
    call,
    daemons,
    launch: options.launch,
    tryBegin: (item): Promise<boolean> | undefined => requests.firstBegins.tryBegin(item),
    now: clock,
  });
  const liveness = (service: ProbedService): Promise<LivenessGrade> =>
    probeService({ nc, space, me: principal, denials, random, timeoutMs: limits.probeTimeoutMs }, service);
  const isDeliveryDown = createDeliveryOutageCheck(() => liveness(ProbedService.Delivery), clock);
  const audiences = createAudienceCache(call, clock);
  // An open space stores no copies of posts.
  const postWindow = identity.mode === "open" ? undefined : createPostWindow(call, limits, clock);
  const isRoleHeldChosen = options.limits?.roleHeld !== undefined;
  const onItem: Session["onItem"] = (handler, { concurrency = 1, ...listenOptions } = {}) => {
    const handling = readers.handle(handler, concurrency);
    const holdRoleRequests = (count: number): void => {
      if (!isRoleHeldChosen) consumers.holdRoleRequests(Math.min(count, limits.held));
    };
    holdRoleRequests(concurrency);
    consumers.listenInBackground(listenOptions);
    return {
      ...handling,
      setConcurrency: (changed) => {
        handling.setConcurrency(changed);
        holdRoleRequests(changed);
      },
    };
  };
  const requests = createSessionRequests({
    nc,
    space,
    me: principal,
    call,
    isUp,
    isPresent: () => isPresent,
    random,
    acceptFrom: options.acceptFrom ?? ["*"],
    session: () => session,
    onItem,
    leavingRole: consumers.leavingRole,
    unsetRole: identity.role === undefined ? grantedRole : undefined,
  });
  const watches = new Set<OwnedWatch>();

  const publish = async (outgoing: Outgoing, checked?: Audience): Promise<Sent> => {
    try {
      const { subject, stream, payload, id: msgId } = outgoing;
      const { destination } = outgoing;
      const store = (): Promise<Receipt> => publisher.publish({ subject, stream, payload, msgId });
      const stored =
        destination.kind === "chat" && postWindow
          ? postWindow.admit(destination.channel, payload.length, store)
          : store();
      const audience = checked ?? audiences.forSend(destination);
      const receipt = await stored;
      events.count("published");
      return { id: outgoing.id, kind: outgoing.kind, ...receipt, audience: await audience };
    } catch (thrown) {
      events.count("publishFailed");
      throw thrown;
    }
  };
  const roster = (): Promise<RosterEntry[]> => readRoster(waitingReads, events, Date.now);
  const resolve = (who: string): Promise<Principal> =>
    resolveName({ call: waitingRead, roster, owner: principal.owner, deadlineMs: limits.readTimeoutMs }, who);
  const direct = createDirectSender({ mode: identity.mode, compose, audiences, resolve, publish });

  let draining: Promise<void> | undefined;
  const stopComponents = (): void => {
    handled.flush();
    consumers.close();
    for (const reader of consumers.readers()) reader.stop();
    for (const watch of watches) watch.stop();
    presence.stop();
    channels.stop();
    requests.close();
    postWindow?.close();
    publisher.close();
  };
  const finish = (error: CotalError | undefined): void => {
    stopComponents();
    if (error !== undefined) mailbox.fail(error);
    mailbox.close();
    events.close();
  };
  const closed = connection.closed.then((error) => {
    finish(error);
    return error;
  });

  const session: Session = {
    me,
    linkChannels: deps.channels,
    closed,
    send: async (channel, content, messageOptions) => publish(compose.chat(channel, content, messageOptions)),
    dm: direct.dm,
    ask: async (role, content, messageOptions) => {
      const outgoing = compose.ask(role, content, messageOptions);
      if (identity.mode === "open") return publish(outgoing);
      const [sent, mustWait] = await Promise.all([publish(outgoing), isDeliveryDown()]);
      return mustWait ? { ...sent, waitsFor: "delivery" } : sent;
    },
    ...requests.api,
    audience: audiences.lookUp,
    // `asked` tracks the role requests that this actor sent. `proof` reports a sent message's delivery status.
    asked: createSentRequests(waitingRead, identity.mode, limits.readTimeoutMs),
    proof: createDeliveryStatus(waitingRead, identity.mode, limits.readTimeoutMs),
    waiting: () => mailbox.peek().map(waitingOf),
    join: channels.join,
    leave: channels.leave,
    joined: channels.joined,
    listen: consumers.listen,
    pauseRole: consumers.pauseRole,
    inbox: (listenOptions) => {
      const inbox = readers.iterate(listenOptions);
      consumers.holdRoleRequests(limits.roleHeld);
      consumers.listenInBackground(listenOptions);
      return inbox;
    },
    onItem: (handler, itemOptions) => onItem(isRoleHeldChosen ? handler : warningOfOverlap(handler), itemOptions),
    inboxState: () => ({
      dm: consumers.state("dm"),
      role: consumers.state("role"),
      durable: consumers.state("durable"),
    }),
    history: (channel, historyOptions) => historyItems({ reads: waitingReads, events, space }, channel, historyOptions),
    space: async () => (await waitingReads.space()).settings,
    channels: async () => {
      const { defaults, channels: registered } = await waitingReads.channels();
      const joined = channels.joined().map(({ channel }) => channel);
      return {
        defaults,
        channels: registered.map((entry) => ({ ...entry, reach: reachOf(entry.channel, joined, identity.mode) })),
      };
    },
    roster,
    resolve,
    files: createFiles({ call, resolve, isClosed: () => nc.isClosed() }),
    watchRoster: (onChange) => {
      const watch = watchRoster({ nc, space, reads, events, onChange, isUp, now: Date.now });
      watches.add(watch);
      return {
        current: watch.current,
        entries: watch.entries,
        stop: () => {
          watches.delete(watch);
          watch.stop();
        },
      };
    },
    setPresence: (change) => {
      presence.set(change);
      isPresent = options.presence !== false;
      if (isPresent) presence.start();
    },
    liveness,
    call: restarts.waiting(),
    endpoints: withRestartWait(
      createEndpointClient({
        // The permissions of a credentials file are fixed.
        transport: identity.credentialProvider ? withAddedCommands(transport, connection.refreshLogin) : transport,
        reads: restarts.waiting(),
        peer: async (who) => (await roster()).find(({ id }) => id === dotForm(who)),
      }),
    ),
    submit: goals.submit,
    goals,
    events: events.iterate,
    stats: () => events.stats(consumers.held()),
    drain: () =>
      (draining ??= shutDown({
        connection,
        durables: consumers.readers(),
        unsent: () => direct.waiting() + (postWindow?.waiting() ?? 0),
        mailbox,
        readers,
        publisher,
        presence,
        stopComponents,
      })),
    close: async () => {
      stopComponents();
      await connection.close();
      await closed;
    },
  };

  const handleStatus = (status: ConnectionStatus): void => {
    if (status.type === "down") {
      channels.down();
      consumers.disconnected();
      for (const watch of watches) watch.down();
    }
    if (status.type !== "up") return;
    publisher.resend();
    if (isPresent) presence.beat();
    consumers.reconnected();
    requests.reconnected();
    channels.up();
    for (const watch of watches) watch.up();
  };
  rememberRoleControls(session, { ...consumers, setStartsAtOnce: requests.firstBegins.setReader });
  if (options.runnerSocket !== undefined) {
    const isBusy = (): boolean => readers.isHandling() || consumers.held() > 0;
    linkToRunner(options.runnerSocket, { consumers, isBusy, closed });
  }
  if (isPresent) presence.start();
  return { session, handleStatus };
}

function waitingOf(item: InboxItem): Waiting {
  const { kind, id, from, ts } = item;
  const destination =
    kind === "chat" ? { channel: item.channel, mentions: item.mentions } : kind === "ask" ? { role: item.role } : {};
  return { kind, id, from, ts, ...destination };
}

function emitStatus(events: Events, status: ConnectionStatus): void {
  switch (status.type) {
    case "up":
      return events.emit({ type: status.type, server: status.server });
    case "refused":
      return isOptionalDenial(status.error) ? undefined : events.emit(status);
    case "renewed":
    case "slow":
      return undefined;
    default:
      return events.emit(status);
  }
}

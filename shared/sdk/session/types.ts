/** The public session API. */
import type { Files } from "../../messaging/client/files/files.ts";
import type { Principal } from "../../core/contract/principals.ts";
import type { ProbedService } from "../../core/contract/subjects.ts";
import type { CotalError } from "../../core/contract/errors.ts";
import type { AnycastStatus } from "../../messaging/contract/anycast.ts";
import type { LivenessGrade } from "../../messaging/contract/liveness.ts";
import type { RosterEntry } from "../../messaging/contract/presence.ts";
import type { SpaceSettings } from "../../core/contract/space-settings.ts";
import type { ChannelConfig, ChannelDefaults } from "../../messaging/contract/channel-config.ts";
import type { DeliveryStatusAnswer } from "../../messaging/contract/delivery-status-shapes.ts";
import type { Audience, Destination } from "../../messaging/contract/recipients-shapes.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import type { EndpointClient } from "../../endpoints/client/endpoint-client.ts";
import type { JoinOptions, Joined } from "../../messaging/client/channels/channel-state.ts";
import type { Content, MessageOptions } from "../../messaging/client/publish/compose.ts";
import type { DurableRail } from "../../messaging/client/inbox/durable.ts";
import type { SessionEvent, SessionStats } from "../../messaging/client/events.ts";
import type { Identity } from "../../identity/client/identity.ts";
import type { Handler, Handling, Inbox } from "../../messaging/client/inbox/inbox.ts";
import type { InboxItem } from "../../messaging/client/inbox/item.ts";
import type { PresenceChange } from "../../messaging/client/presence/presence.ts";
import type { PullState } from "../../messaging/client/inbox/pull.ts";
import type { Reach } from "../../messaging/client/channels/reach.ts";
import type { RosterChange, RosterWatch } from "../../messaging/client/presence/roster.ts";
import type {
  RequestHandler,
  RequestInProgress,
  RequestOptions,
  Requests,
  SentRequest,
  ServeOptions,
} from "../../requests/client/types.ts";
import type { RequestTarget } from "../../requests/contract/requests.ts";
import type { Goals } from "../../actions/client/types.ts";

/** The result of a send. The message is stored in `stream` at sequence `seq`, but may not have been read yet. */
export type Sent = {
  readonly id: string;
  readonly kind: "chat" | "dm" | "ask";
  readonly stream: string;
  readonly seq: number;
  /** True if the SDK resent the message, as after a reconnect, and it was already stored. There is still only one copy. */
  readonly duplicate: boolean;
  /** Whether anyone is there to receive it. Cached per destination, so it can be a few seconds old. */
  readonly audience: Audience;
  /** Set by `ask` if the delivery service is down. The request is stored, but cannot be taken until it is back. */
  readonly waitsFor?: "delivery";
};

/** Identifies a role request. Pass the result of `ask`; its `id` guards against a reused sequence. */
export type AskedRequest = Pick<Sent, "seq"> & { readonly id?: string };

/** Operations on role requests that you sent. */
export type Asked = {
  /** Reports whether the request is waiting, taken or cancelled. */
  readonly status: (request: AskedRequest) => Promise<AnycastStatus>;
  /** Cancels the request unless it has been taken. Returns its status, which names the holder if it was. */
  readonly cancel: (request: AskedRequest) => Promise<AnycastStatus>;
};

/** Identifies a message that you sent. Without `kind` and `seq`, only your recent messages are searched. */
export type OwnMessage = Pick<Sent, "id"> & Partial<Pick<Sent, "kind" | "seq">>;

/** The result of `session.proof.pending`. */
export type Pending = Extract<DeliveryStatusAnswer, { readonly about: "inbox" }>;
/** The result of `session.proof.trace`. */
export type Trace = Extract<DeliveryStatusAnswer, { readonly about: "message" }>;

/** Delivery status queries. */
export type Proofs = {
  /** Counts the direct messages, channel messages and role requests waiting for this actor. */
  readonly pending: () => Promise<Pending>;
  /** Reports whether each recipient has received and acknowledged a message that you sent. */
  readonly trace: (message: OwnMessage) => Promise<Trace>;
};

/** A summary of an unread message. */
export type Waiting = Pick<InboxItem, "kind" | "id" | "from" | "ts"> & {
  readonly channel?: string;
  readonly role?: string;
  /** Set for a channel post. */
  readonly mentions?: readonly string[];
};

/** Selects which stored messages to receive. */
export type ListenOptions = {
  /** Receive direct messages. Default: true. */
  readonly dm?: boolean;
  /** Receive requests for this session's role. Default: true. */
  readonly role?: boolean;
  /** Receive stored messages from durable channels, and mentions from readable live channels. Default: true. */
  readonly durable?: boolean;
};

/** Options of `session.history`. */
export type HistoryOptions = {
  /** Maximum number of messages. Selects the newest, or the first from `sinceMs` or `fromSeq` if either is set. */
  readonly limit?: number;
  /** Start at this time, in epoch milliseconds. */
  readonly sinceMs?: number;
  /** Start at this stream sequence. */
  readonly fromSeq?: number;
  /** End at this stream sequence. With `limit`, this pages backwards. */
  readonly upToSeq?: number;
};

/** A session's identity. */
export type Me = Omit<Identity, "authenticator" | "credentialProvider" | "connectionName" | "grantedRole">;

/** What the callback of `session.onRequest` gets. */
export type ActiveRequest = RequestInProgress & {
  /** Like `session.submit`, but the service gets this request's requester and trace. */
  readonly submit: Goals["submit"];
};

/** The callback of `session.onRequest`. If it throws, the request fails, and the sender gets the error's message. */
export type ActiveRequestHandler = (request: ActiveRequest) => ReturnType<RequestHandler>;

/** A connection to a space as one actor. Create it with `connect`. */
export type Session = {
  /** This session's identity. */
  readonly me: Me;
  /** Channels listed in the join link. They are not joined automatically. */
  readonly linkChannels: readonly string[];
  /** Resolves when the session ends: with the error that ended it, or `undefined` after `drain` or `close`. */
  readonly closed: Promise<CotalError | undefined>;

  /** Posts to a channel. Resolves once the message is stored. */
  readonly send: (channel: string, content: Content, options?: MessageOptions) => Promise<Sent>;
  /**
   * Sends a direct message to `owner.actor`, or to a name (see `resolve`). Throws `not-found` if that actor has no inbox.
   * A reply, which has `replyTo`, is not checked. Nor is an address while the delivery service is down: `audience` is then `unknown`.
   */
  readonly dm: (who: string, content: Content, options?: MessageOptions) => Promise<Sent>;
  /** Sends a request to a role. One of the role's holders receives it. Resolves once it is stored, not answered. */
  readonly ask: (role: string, content: Content, options?: MessageOptions) => Promise<Sent>;
  /**
   * Asks an agent or one holder of a role, and resolves once the request is stored. Its `result` waits for the answer.
   * @see docs/teams/requests.md#ask-from-a-program
   */
  readonly request: (to: RequestTarget, content: Content, options?: RequestOptions) => Promise<SentRequest>;
  /** Reopens a request by its id. */
  readonly requests: Requests;
  /** Answers each request, direct message and role request with what `handler` returns. It reads the inbox. */
  readonly onRequest: (handler: ActiveRequestHandler, options?: ServeOptions) => Handling;
  /** Asks now, without sending, whether anyone would receive a message. The state is `unknown` if the lookup fails. */
  readonly audience: (destination: Destination) => Promise<Audience>;
  /** Checks or cancels requests sent with `ask` (§8.1). Not available in an open space. */
  readonly asked: Asked;
  /** Delivery status of your inbox and sent messages. Not available in an open space. */
  readonly proof: Proofs;
  /** Uploads and downloads the files that messages refer to. */
  readonly files: Files;

  /** Joins a channel, or a pattern such as `team.>`. Resolves once the broker has accepted the subscription (§7). */
  readonly join: (channel: string, options?: JoinOptions) => Promise<Joined>;
  /**
   * Leaves a channel and ends its durable membership. Returns false if it was not joined.
   *
   * If this throws, the live subscription has ended but stored messages keep arriving. Call `leave` again.
   */
  readonly leave: (channel: string) => Promise<boolean>;
  /** Lists the channels that this session has joined. */
  readonly joined: () => readonly Omit<Joined, "replayed">[];

  /** Starts fetching stored messages and role requests. `inbox` and `onItem` do this automatically. */
  readonly listen: (options?: ListenOptions) => Promise<void>;
  /**
   * Stops fetching role requests and releases unacknowledged ones to the role's other holders. The next `listen`,
   * `inbox` or `onItem` resumes fetching.
   */
  readonly pauseRole: () => Promise<void>;
  /** Iterates over all incoming messages. With `autoAck: false`, call `ack` or `nak` on each item yourself. */
  readonly inbox: (options?: ListenOptions & { readonly autoAck?: boolean }) => Inbox;
  /**
   * Calls `handler` for each incoming message, and acknowledges the message when the handler succeeds. `concurrency` also
   * applies to role requests, unless you set `limits.roleHeld`.
   */
  readonly onItem: (handler: Handler, options?: ListenOptions & { readonly concurrency?: number }) => Handling;
  /** The state of each inbox consumer. `missing` means that it is not responding, not that it is empty. */
  readonly inboxState: () => Readonly<Record<DurableRail, PullState | "closed">>;

  /** Lists fetched but unread messages in order, without their content. Nothing is taken or acknowledged. */
  readonly waiting: () => readonly Waiting[];

  /** Reads a channel's history, oldest first. Requires permission to read the channel. */
  readonly history: (channel: string, options?: HistoryOptions) => Promise<InboxItem[]>;
  /** Fetches the space's settings. */
  readonly space: () => Promise<SpaceSettings>;
  /** Lists the registered channels that you may read. `reach` says whether you get all posts or only mentions (§4). */
  readonly channels: () => Promise<{
    readonly defaults: ChannelDefaults;
    readonly channels: readonly { readonly channel: string; readonly config: ChannelConfig; readonly reach: Reach }[];
  }>;
  /** Fetches the presence of the peers in the space. */
  readonly roster: () => Promise<RosterEntry[]>;
  /** Resolves a name or `owner.actor`. Your own actors, online or not, take precedence over other peers in the roster. */
  readonly resolve: (who: string) => Promise<Principal>;
  /** Watches the roster. `onChange` reports each peer that joins, changes or leaves, and when the view goes stale. */
  readonly watchRoster: (onChange: (change: RosterChange) => void) => RosterWatch;
  /** Updates this session's entry in the roster (§6). */
  readonly setPresence: (change: PresenceChange) => void;
  /** Checks whether a service, such as `ProbedService.Delivery`, is running (§6.1). */
  readonly liveness: (service: ProbedService) => Promise<LivenessGrade>;
  /** Calls a command of a built-in service (§13). Use `endpoints` for all others. */
  readonly call: Call;
  /** Lists, describes and calls endpoints, validating each call against the published contract (§13.5). */
  readonly endpoints: EndpointClient;
  /** Submits an action, which survives crashes, and returns its goal once it is accepted (§13.6). */
  readonly submit: Goals["submit"];
  /** Lists and reopens this actor's goals. */
  readonly goals: Goals;

  /** Iterates over session events from now on. Buffers up to 1,000, then drops the oldest. */
  readonly events: () => AsyncIterableIterator<SessionEvent>;
  /** Returns the session's message counters. */
  readonly stats: () => SessionStats;
  /** Closes gracefully within 5 s: stops receiving, waits for running handlers, goes offline and disconnects. */
  readonly drain: () => Promise<void>;
  /** Closes immediately. Unacknowledged stored messages are delivered again later. */
  readonly close: () => Promise<void>;
};

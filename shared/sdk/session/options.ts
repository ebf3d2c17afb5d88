/** Options for `connect`, and their defaults. */
import { splitAddresses } from "../../core/broker/connection/addresses.ts";
import type { ReconnectPolicy } from "../../core/broker/connection/connect.ts";
import type { TlsOptions } from "@nats-io/transport-node";
import { badRequest } from "../../core/contract/errors.ts";
import { type JoinLink, linkAddress, parseJoinLink } from "../../identity/contract/join-link.ts";
import type { SessionEvent } from "../../messaging/client/events.ts";
import type { IdentityOptions, SessionCredentials } from "../../identity/client/identity.ts";
import type { CardOptions } from "../../messaging/client/presence/presence.ts";
import type { Limits } from "../../messaging/client/limits.ts";

/** Options for `connect`. Give either `servers` or `link`. */
export type SessionOptions = {
  /**
   * Broker addresses as `host:port`. One is enough to discover the rest of a cluster. For WebSocket, give URLs such as
   * `wss://host/nats`; only those are then used.
   */
  readonly servers?: readonly string[];
  /** A join link (§10) in place of `servers` and `space`. */
  readonly link?: string;
  /** Default: the space of the link or credentials, or `main` for an open space. */
  readonly space?: string;
  readonly credentials: SessionCredentials;
  /** The expected identity, as `owner.actor`. `connect` fails if the credentials belong to someone else. */
  readonly principal?: string;
  /** Display name: one line, at most 128 characters. */
  readonly name?: string;
  /** The role whose requests this session receives. It must be a single subject token (§3). */
  readonly role?: string;
  /** Whose requests `onRequest` answers, as in a persona. Default: everyone's, but `managedAgent` sets the persona's. */
  readonly acceptFrom?: readonly string[];
  /** Describes this agent to its peers in the roster. */
  readonly card?: CardOptions;
  /** Whether the inbox includes your own channel posts. `history` always does. Default: false. */
  readonly ownPosts?: boolean;
  /** Whether to appear in the roster. Default: true. */
  readonly presence?: boolean;
  /** Stays out of the roster until the first `setPresence`, for an actor that needs time to start. Default: false. */
  readonly deferPresence?: boolean;
  /** Default: retry forever with exponential backoff. */
  readonly reconnect?: ReconnectPolicy;
  readonly tls?: TlsOptions;
  /** Receives every session event, including those emitted before `connect` resolves. */
  readonly onEvent?: (event: SessionEvent) => void;
  readonly limits?: Partial<Limits>;
  /** Cancels the wait for the first connection. */
  readonly signal?: AbortSignal;
  /** Set by `managedAgent`, so that the agent's manager can drain the session. */
  readonly runnerSocket?: string;
  /** Set by `managedAgent`, so that after a crash the session gets the agent's unfinished messages again at once. */
  readonly launch?: { readonly id: string; readonly directory: string };
};

/** Connection settings resolved from the options and the join link. */
export type Target = {
  readonly servers: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly identity: IdentityOptions;
  readonly channels: readonly string[];
};

export function resolveTarget(options: SessionOptions): Target {
  const link = options.link === undefined ? undefined : parseJoinLink(options.link);
  // A program may pass on COTAL_SERVER, which can list a cluster.
  const given = options.servers?.flatMap(splitAddresses);
  const servers = link === undefined ? given : [link.webSocketPath === undefined ? link.server : linkAddress(link)];
  if (servers === undefined || servers.length === 0) {
    throw badRequest("no server was given", 'pass servers: ["host:4222"], or a join link');
  }
  if (link !== undefined && options.servers !== undefined) {
    throw badRequest("the servers and link options cannot be used together", "omit one of them");
  }
  const tls = options.tls ?? (link?.tls === true ? {} : undefined);
  const space = options.space ?? link?.space;
  return {
    servers,
    tls,
    channels: link?.channels ?? [],
    identity: {
      credentials: withSecret(options.credentials, link),
      ...(space === undefined ? {} : { space }),
      ...(options.principal === undefined ? {} : { principal: options.principal }),
      ...(options.name === undefined ? {} : { name: options.name }),
      ...(options.role === undefined ? {} : { role: options.role }),
    },
  };
}

/** A link's token or password can be combined only with open credentials (§10). */
function withSecret(credentials: SessionCredentials, link: JoinLink | undefined): SessionCredentials {
  if (link?.secret === undefined) return credentials;
  if (credentials.kind === "open") return { ...credentials, secret: link.secret };
  throw badRequest(
    "a join link with a secret cannot be combined with a credential",
    "remove the secret from the link, or use open credentials",
  );
}

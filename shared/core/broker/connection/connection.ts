/** Options, status events and the connection type for `connect.ts`. */
import type { NatsConnection, ServerInfo, TlsOptions } from "@nats-io/transport-node";
import type { CotalError } from "../../contract/errors.ts";
import type { Authenticator } from "./authenticator.ts";
import type { Version } from "./minimum-version.ts";
import type { CredentialProvider } from "./credential-provider.ts";

/**
 * How to retry the connection to the broker. `endless` never gives up on an unreachable broker, and `bounded` gives up
 * after `attempts` failures. `single` retries only the first connection, and closes when that connection is lost.
 */
export type ReconnectPolicy = {
  /** Initial backoff delay in milliseconds. Default: 100. */
  readonly baseMs?: number;
  /** Maximum backoff delay in milliseconds. Default: 10,000, or 2,000 for `endless` with several servers. */
  readonly capMs?: number;
  /** Uptime after which the backoff resets, in milliseconds. Default: 10,000. */
  readonly stableMs?: number;
  /** Consecutive rejected logins that close the connection. Default: 3 for `endless`, otherwise 1. */
  readonly denials?: number;
} & (
  | { readonly kind: "endless" }
  | { readonly kind: "bounded"; readonly attempts: number }
  /** Makes up to `attempts` attempts at the first connection and never reconnects. */
  | { readonly kind: "single"; readonly attempts: number }
);

export type ConnectionStatus =
  | { readonly type: "up"; readonly server: string; readonly version: string }
  /** `expired` means that the credential expired before a handover. A reconnect with the next credential follows. */
  | { readonly type: "down"; readonly server: string; readonly expired?: true }
  /** A connection attempt failed. The next follows in about `waitMs`. */
  | { readonly type: "retrying"; readonly failures: number; readonly waitMs: number; readonly error?: CotalError }
  /** The broker rejected a publish, subscription or login. */
  | { readonly type: "refused"; readonly error: CotalError }
  /** The connection has been handed over to its renewed credential, without a gap. */
  | { readonly type: "renewed" }
  /** The connection is still up, but renewing its credential failed. */
  | { readonly type: "unrenewed"; readonly error: CotalError; readonly waitMs: number }
  /** A subscription is a slow consumer: `pending` messages are waiting to be read. */
  | { readonly type: "slow"; readonly subject: string; readonly pending: number }
  | { readonly type: "closed"; readonly error?: CotalError };

export type ConnectOptions = {
  /** `host:port`, `nats://host:port` or `tls://host:port`; or only `ws://` and `wss://` URLs, which may have a path. */
  readonly servers: readonly string[];
  readonly authenticator?: Authenticator;
  /** Fetches credentials asynchronously. It is closed when the connection closes or fails to open. */
  readonly credentialProvider?: CredentialProvider;
  /** The credential is renewed in time, so its expiry is not reported as an error. Implied by a provider. */
  readonly isRenewed?: boolean;
  /** How long the credential permits a reply to a received message, if it has that permission. */
  readonly replyWithinMs?: number | undefined;
  readonly inboxPrefix: string;
  /** Shown in the broker's monitoring, so it must not contain a secret. */
  readonly name: string;
  readonly tls?: TlsOptions;
  /** Timeout for one connection attempt, including login. */
  readonly timeoutMs?: number;
  readonly reconnect: ReconnectPolicy;
  readonly minimumVersion?: Version;
  /** Ping interval: by default 5000, or 2000 with several servers. A dead link is detected after about three intervals. */
  readonly pingMs?: number;
  /** Sends the pings at the same moments as other connections do. That costs a process with many of them much less. */
  readonly alignsPings?: boolean;
  readonly onStatus?: (status: ConnectionStatus) => void;
  /** Cancels the wait for the first connection. */
  readonly signal?: AbortSignal;
  readonly random?: () => number;
  /** Monotonic milliseconds. */
  readonly now?: () => number;
};

export type Connection = {
  readonly nc: NatsConnection;
  readonly name: string;
  readonly inboxPrefix: string;
  /** INFO from the most recently connected server. */
  readonly info: ServerInfo;
  readonly maxPayload: number;
  readonly version: string;
  readonly isUp: () => boolean;
  /** Waits until the connection is up. Throws `unavailable` (not executed) on timeout. */
  readonly up: (timeoutMs: number) => Promise<void>;
  /**
   * Logs in again without a gap, to get permissions that were added since the last login. Resolves with whether it did.
   * Calls within five seconds share one login.
   */
  readonly refreshLogin: () => Promise<boolean>;
  readonly closed: Promise<CotalError | undefined>;
  /** Drains subscriptions, flushes and closes, all within the timeout. */
  readonly drain: (timeoutMs?: number) => Promise<void>;
  readonly close: () => Promise<void>;
};

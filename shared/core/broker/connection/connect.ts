/**
 * Opens a broker connection with a reconnect policy.
 *
 * Invariants
 * 1. The reply inbox prefix is set before anything is sent (§10).
 * 2. `closed` resolves with a `CotalError`, or with `undefined` after our own `drain` or `close`. The caller owns the
 *    connection and must watch `closed`.
 * 3. Retries use capped, jittered backoff. These failures are final under any policy: an unsupported broker or nats.js
 *    version, an oversized CONNECT line, `reconnect.denials` consecutive rejected logins, and, for the first connection,
 *    an address that speaks another protocol. With a credential provider, the provider decides when rejections end an
 *    established connection (`credential-provider.ts`).
 * 4. A status event is emitted only after the change that it reports has happened.
 */
import type { ConnectionOptions, NatsConnection } from "@nats-io/transport-node";
import { alignedDelay, pause } from "../../async/wait.ts";
import { CotalError, ErrorCode, notExecuted } from "../../contract/errors.ts";
import { type TrackedAuthenticator, trackAuthenticator } from "./authenticator.ts";
import type { ConnectOptions, Connection } from "./connection.ts";
import { fromNats } from "../errors.ts";
import {
  DEFAULT_CONNECT_TIMEOUT_MS,
  MIN_PROVIDER_DENIALS,
  bearerRejectedError,
  denialsAllowed,
  explainConnectFailure,
  isDenial,
  isTerminal,
  validateConnection,
} from "./login-errors.ts";
import { type ReconnectBackoff, createReconnectBackoff } from "./reconnect-delay.ts";
import { checkInternals } from "./nats-adapter/internals.ts";
import { enablePooledWrites } from "./nats-adapter/pooled-writes.ts";
import { setPingDelay, setReconnectAttempts } from "./nats-adapter/protocol.ts";
import { handOverBeforeExpiry } from "./renewal.ts";
import { enableFastRequests } from "./requests.ts";
import { connectTransport, transportOptions } from "./transport.ts";
import { monitorConnection } from "./monitor.ts";
import type { CredentialProvider } from "./credential-provider.ts";
import { type Failover, createFailover } from "./failover.ts";

export type { Authenticator } from "./authenticator.ts";
export type { ConnectOptions, Connection, ConnectionStatus, ReconnectPolicy } from "./connection.ts";

const PING_MS = 5000;
const MAX_UNANSWERED_PINGS = 2;
/** A client that has other servers gives up on a silent one sooner. */
const CLUSTER_PING_MS = 2000;
/** A cluster recovers within seconds, so the default limit of the reconnect delay is lower too. */
const CLUSTER_BACKOFF_MS = 2000;

/** Connects, retrying as `options.reconnect` allows. Throws a `CotalError` on failure. */
export async function openConnection(options: ConnectOptions): Promise<Connection> {
  const auth = trackAuthenticator(options.authenticator, options.name);
  const { random, now } = options;
  const backoff = createReconnectBackoff({
    ...(options.servers.length > 1 && options.reconnect.kind === "endless" && { capMs: CLUSTER_BACKOFF_MS }),
    ...options.reconnect,
    ...(random === undefined ? {} : { random }),
    ...(now === undefined ? {} : { now }),
  });
  const failover = createFailover(options, auth.count);
  try {
    const nc = await connectWithRetries(options, auth, backoff, failover);
    if (options.reconnect.kind === "bounded") setReconnectAttempts(nc, options.reconnect.attempts);
    failover.watch(nc);
    if (options.alignsPings === true) alignPings(nc, pingInterval(options));
    backoff.up();
    const connection = monitorConnection(nc, options, auth, backoff);
    return Object.assign(connection, handOverBeforeExpiry(connection, options, auth));
  } catch (thrown) {
    options.credentialProvider?.close();
    throw thrown;
  }
}

const pingInterval = ({ pingMs, servers }: ConnectOptions): number =>
  pingMs ?? (servers.length > 1 ? CLUSTER_PING_MS : PING_MS);

function alignPings(nc: NatsConnection, intervalMs: number): void {
  const untilNextPing = (): number => {
    const delayMs = alignedDelay(intervalMs);
    // A ping counts as unanswered when the next is due, so that must not be soon.
    return delayMs < intervalMs / 2 ? delayMs + intervalMs : delayMs;
  };
  setPingDelay(nc, untilNextPing);
}

function natsOptions(
  options: ConnectOptions,
  auth: TrackedAuthenticator,
  backoff: ReconnectBackoff,
): ConnectionOptions {
  const { reconnect } = options;
  return {
    ...transportOptions(options, options.timeoutMs ?? DEFAULT_CONNECT_TIMEOUT_MS),
    name: options.name,
    inboxPrefix: options.inboxPrefix,
    authenticator: auth.authenticate,
    pingInterval: pingInterval(options),
    maxPingOut: MAX_UNANSWERED_PINGS,
    reconnect: reconnect.kind !== "single",
    // The limit is set once connected. Before that, a server that reached it would make nats.js drop another server too.
    maxReconnectAttempts: -1,
    reconnectDelayHandler: backoff.waitMs,
    // We count rejected logins ourselves, because nats.js does not reset its count after a success.
    ignoreAuthErrorAbort: true,
    noAsyncTraces: true,
  };
}

async function connectWithRetries(
  options: ConnectOptions,
  auth: TrackedAuthenticator,
  backoff: ReconnectBackoff,
  failover: Failover,
): Promise<NatsConnection> {
  const { reconnect, signal, credentialProvider } = options;
  // Throws for an invalid address, which no retry can fix.
  const common = natsOptions(options, auth, backoff);
  let denials = 0;
  for (;;) {
    if (signal?.aborted === true) throw cancelled(options.name);
    const before = auth.count();
    try {
      await credentialProvider?.ready(signal);
      const firstPass = limitToOnePass(options, auth, backoff);
      const nc = await connectTransport({
        ...common,
        reconnectDelayHandler: firstPass.waitMs,
        reconnectToServer: failover.chooseServer,
      });
      firstPass.end();
      if (failover.shouldTryAnother(nc)) {
        await nc.close();
        continue;
      }
      const rejection = checkInternals(nc) ?? validateConnection(nc, options, auth);
      if (rejection === undefined) {
        enableFastRequests(nc);
        enablePooledWrites(nc);
        return nc;
      }
      await nc.close();
      throw rejection;
    } catch (thrown) {
      const sentConnect = auth.count() > before;
      const failure = thrown instanceof PassAborted ? await probeEachServer(options, auth, backoff) : thrown;
      const error =
        failure instanceof CotalError ? failure : await explainConnectFailure(failure, options, auth, sentConnect);
      if (error.code === ErrorCode.Unauthenticated) denials += 1;
      backoff.failed();
      const isLastAttempt = reconnect.kind !== "endless" && backoff.failures() >= reconnect.attempts;
      const cause =
        credentialProvider === undefined
          ? finalCredentialError(error, options, auth, denials)
          : finalProviderError(error, options, denials);
      if (cause !== undefined) throw cause;
      if (isLastAttempt) throw error;
      const wasRejected = error.code === ErrorCode.Unauthenticated || (failure instanceof Error && isDenial(failure));
      if (sentConnect && wasRejected) credentialProvider?.refused();
      const waitMs = Math.max(backoff.waitMs(), credentialProvider?.waitMs() ?? 0);
      options.onStatus?.({ type: "retrying", failures: backoff.failures(), waitMs, error });
      await pause(backoff.waitMs(), signal);
    }
  }
}

/**
 * Limits the initial connect to one pass over the servers. nats.js adds failed servers back to its pool when another
 * server advertises them, so with three or more a failing login would loop forever without a delay. To break that
 * loop, `waitMs`, which nats.js calls as its reconnect delay handler, throws.
 */
function limitToOnePass({ servers, signal }: ConnectOptions, auth: TrackedAuthenticator, backoff: ReconnectBackoff) {
  const before = auth.count();
  let isUp = false;
  return {
    waitMs: (): number => {
      // `auth.count()` counts logins. More of them than configured servers means that advertised servers fail too.
      if (!isUp && (signal?.aborted === true || auth.count() - before > servers.length)) throw new PassAborted();
      return backoff.waitMs();
    },
    end: (): void => void (isUp = true),
  };
}

/** Aborts the nats.js connect loop. The errors of its individual attempts are not available. */
class PassAborted extends Error {}

/**
 * Finds out why a pass failed by trying each configured server alone. A rejected login takes priority over dropped
 * connections, because restarting servers drop logins but do not reject them.
 */
async function probeEachServer(
  options: ConnectOptions,
  auth: TrackedAuthenticator,
  backoff: ReconnectBackoff,
): Promise<unknown> {
  let lastError: unknown;
  for (const server of options.servers) {
    if (options.signal?.aborted === true) return cancelled(options.name);
    try {
      const nc = await connectTransport({
        ...natsOptions({ ...options, servers: [server], reconnect: { kind: "single", attempts: 1 } }, auth, backoff),
        ignoreClusterUpdates: true,
      });
      await nc.close();
    } catch (thrown) {
      if (thrown instanceof Error && isDenial(thrown)) return thrown;
      lastError = thrown;
    }
  }
  return lastError;
}

/** Without a credential provider: returns the error to give up with, or `undefined` if a retry may help. */
function finalCredentialError(
  error: CotalError,
  { reconnect }: ConnectOptions,
  auth: TrackedAuthenticator,
  denials: number,
) {
  const isFinal = auth.failure() !== undefined || isTerminal(error) || denials >= denialsAllowed(reconnect);
  return isFinal ? error : undefined;
}

/** Like `finalCredentialError`, for a connection with a credential provider, which may itself have given up. */
function finalProviderError(error: CotalError, { reconnect, credentialProvider }: ConnectOptions, denials: number) {
  const ended = credentialProvider?.ended();
  if (ended !== undefined) return ended;
  if (isTerminal(error)) return error;
  return denials >= Math.max(MIN_PROVIDER_DENIALS, denialsAllowed(reconnect)) ? bearerRejectedError(error) : undefined;
}

/** Waits for the provider's first credential, retrying as the reconnect policy allows. */
export async function waitForCredential(
  credentialProvider: CredentialProvider,
  options: Pick<ConnectOptions, "reconnect" | "signal" | "onStatus" | "name">,
): Promise<void> {
  const { reconnect, signal, onStatus, name } = options;
  for (let failures = 1; ; failures += 1) {
    if (signal?.aborted === true) throw cancelled(name);
    try {
      return await credentialProvider.ready(signal);
    } catch (thrown) {
      const error = fromNats(thrown);
      const isLast = reconnect.kind !== "endless" && failures >= reconnect.attempts;
      if (isLast || credentialProvider.ended() !== undefined || error.code === ErrorCode.Cancelled) throw error;
      // No delay is needed here: `ready` waits out the provider's own backoff.
      onStatus?.({ type: "retrying", failures, waitMs: credentialProvider.waitMs(), error });
    }
  }
}

const cancelled = (name: string) =>
  notExecuted(ErrorCode.Cancelled, `the wait for connection ${JSON.stringify(name)} was cancelled`);

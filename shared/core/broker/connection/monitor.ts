/**
 * Wraps an established nats.js connection: translates its status events, and closes it when reconnecting is hopeless.
 *
 * Invariants
 * 1. Status events are emitted in order, and `up` only after the new connection has been validated.
 * 2. `closed` resolves once: with the cause, or with `undefined` after our own `drain` or `close`.
 * 3. `up` and `drain` always have a timeout.
 */
import {
  AuthorizationError,
  type NatsConnection,
  PermissionViolationError,
  type Status,
  UserAuthenticationExpiredError,
} from "@nats-io/transport-node";
import { waitAtMost } from "../../async/wait.ts";
import { CotalError, ErrorCode, Outcome } from "../../contract/errors.ts";
import type { TrackedAuthenticator } from "./authenticator.ts";
import type { ConnectOptions, Connection, ConnectionStatus } from "./connection.ts";
import { fromNats } from "../errors.ts";
import { reportPermissionViolation } from "../permission-violations.ts";
import {
  MIN_PROVIDER_DENIALS,
  bearerRejectedError,
  credentialError,
  denialsAllowed,
  isDenial,
  controlLineError,
  validateConnection,
} from "./login-errors.ts";
import { createLoginPacing } from "./login-pacing.ts";
import { holdReconnects, rejectPendingFlushes, reportFailedLogins } from "./nats-adapter/protocol.ts";
import { type ReconnectBackoff, isLocalBroker } from "./reconnect-delay.ts";
import type { CredentialFailure } from "./credential-provider.ts";

const DRAIN_TIMEOUT_MS = 5000;

export function monitorConnection(
  nc: NatsConnection,
  options: ConnectOptions,
  auth: TrackedAuthenticator,
  backoff: ReconnectBackoff,
): Omit<Connection, "refreshLogin"> {
  const { reconnect, credentialProvider, isRenewed = credentialProvider !== undefined } = options;
  let info = nc.info ?? missingInfo();
  // Quick retries would use up a limited number of attempts too soon, and would overload a cluster that is recovering.
  const retryQuickly = reconnect.kind === "endless" && info.cluster === undefined && isLocalBroker(options.servers);
  let isUp = true;
  let finalError: CotalError | undefined;
  let rejectedLogins = 0;
  /** The reconnect attempt in progress. `loginsBefore` counts the logins sent earlier; `denied` means rejected. */
  let attempt: { readonly loginsBefore: number; denied: boolean } | undefined;
  let diagnosing = false;
  let expired = false;
  // `auth.count()` counts logins sent; this counts those whose result has been handled. The next attempt waits
  // until they match, so that a credential provider learns of a rejection before its credential is sent again.
  let processedLogins = auth.count();
  const closing = new AbortController();
  const pacing =
    credentialProvider &&
    createLoginPacing({
      provider: credentialProvider,
      isSettled: () => processedLogins === auth.count(),
      isEndless: reconnect.kind === "endless",
      retryQuickly,
      closed: closing.signal,
    });
  reportFailedLogins(nc);
  if (pacing !== undefined) holdReconnects(nc, pacing.untilAllowed);
  const waiting = new Set<() => void>();
  const emit = (status: ConnectionStatus): void => options.onStatus?.(status);
  const wake = () => {
    for (const waiter of waiting) waiter();
    waiting.clear();
  };

  const fail = async (error: CotalError): Promise<void> => {
    finalError ??= error;
    await nc.close();
  };

  /** Finds out why a reconnect attempt failed, and closes the connection if a retry cannot help. */
  const handleFailedAttempt = async (): Promise<void> => {
    const failedAttempt = attempt;
    attempt = undefined;
    // An attempt that sent no CONNECT says nothing about the credential.
    if (failedAttempt === undefined || auth.count() === failedAttempt.loginsBefore) {
      if (failedAttempt !== undefined && retryQuickly) backoff.missedLocally();
      processedLogins = auth.count();
      return;
    }
    if (auth.failure() !== undefined) {
      emit({ type: "refused", error: credentialError(auth.failure()) });
    } else if (failedAttempt.denied) {
      rejectedLogins += 1;
      pacing?.rejected(rejectedLogins);
      const error = errorIfRejectedTooOften();
      if (error !== undefined) await fail(error);
    }
    processedLogins = auth.count();
    if (auth.failure() !== undefined || failedAttempt.denied || diagnosing) return;
    // The broker dropped the login without rejecting it, perhaps because the CONNECT line is too long.
    diagnosing = true;
    const error = await controlLineError(options, auth);
    diagnosing = false;
    if (error !== undefined) await fail(error);
  };

  const errorIfRejectedTooOften = (): CotalError | undefined => {
    const error = fromNats(new AuthorizationError("denied"), "reconnect");
    if (credentialProvider === undefined) return rejectedLogins >= denialsAllowed(reconnect) ? error : undefined;
    // Under an endless policy, only the credential provider decides when to give up.
    const maxDenials = Math.max(MIN_PROVIDER_DENIALS, denialsAllowed(reconnect));
    return reconnect.kind !== "endless" && rejectedLogins >= maxDenials ? bearerRejectedError(error) : undefined;
  };

  const onCredentialFailure = ({ error, isFinal, failures, waitMs }: CredentialFailure): void => {
    const isLast = !isUp && reconnect.kind !== "endless" && failures >= reconnect.attempts;
    if (isFinal || isLast) void fail(error);
    else if (isUp) emit({ type: "unrenewed", error, waitMs });
    else emit({ type: "retrying", failures, waitMs, error });
  };
  credentialProvider?.watch(onCredentialFailure);
  credentialProvider?.accepted();
  const providerError = credentialProvider?.ended();
  if (providerError !== undefined) void fail(providerError);

  const onStatus = async (status: Status): Promise<void> => {
    switch (status.type) {
      case "reconnecting":
        await handleFailedAttempt();
        attempt = { loginsBefore: auth.count(), denied: false };
        backoff.failed();
        emit({ type: "retrying", failures: backoff.failures(), waitMs: backoff.waitMs() });
        break;
      case "disconnect":
        // `reportFailedLogins` repeats this event for every failed attempt that sent a login.
        if (!isUp) return handleFailedAttempt();
        isUp = false;
        backoff.down();
        emit({ type: "down", server: status.server, ...(expired ? { expired } : {}) });
        expired = false;
        break;
      case "reconnect": {
        if (isUp) return;
        info = nc.info ?? info;
        const rejection = validateConnection(nc, options, auth);
        if (rejection !== undefined) return fail(rejection);
        isUp = true;
        rejectedLogins = 0;
        attempt = undefined;
        processedLogins = auth.count();
        credentialProvider?.accepted();
        backoff.up();
        emit({ type: "up", server: status.server, version: info.version });
        wake();
        break;
      }
      case "error":
        if (isRenewed && isUp && status.error instanceof UserAuthenticationExpiredError) {
          // The handover came too late. Whatever renews the credential reports its own failure.
          expired = true;
        } else if (isDenial(status.error)) {
          if (attempt !== undefined) attempt.denied = true;
          emit({ type: "refused", error: fromNats(status.error, "login") });
        } else if (status.error instanceof PermissionViolationError) {
          reportPermissionViolation(nc, options.name, status.error);
          emit({ type: "refused", error: fromNats(status.error, "broker request") });
        }
        break;
      case "slowConsumer":
        emit({ type: "slow", subject: status.sub.getSubject(), pending: status.pending });
        break;
      default:
    }
  };

  const watch = async (): Promise<void> => {
    for await (const status of nc.status()) await onStatus(status);
  };
  // If the caller's listener throws, close the connection so that the error is not lost.
  const watched = watch().catch((thrown: unknown) => fail(fromNats(thrown, "status listener")));

  const closed = nc.closed().then(async (error) => {
    closing.abort();
    rejectPendingFlushes(nc);
    credentialProvider?.close();
    await watched;
    isUp = false;
    const cause = finalError ?? (error instanceof Error ? fromNats(error, "connection") : undefined);
    emit({ type: "closed", ...(cause === undefined ? {} : { error: cause }) });
    wake();
    return cause;
  });

  return {
    nc,
    name: options.name,
    inboxPrefix: options.inboxPrefix,
    get info() {
      // A handover changes the client's id.
      return isUp ? (nc.info ?? info) : info;
    },
    get maxPayload() {
      return info.max_payload;
    },
    get version() {
      return info.version;
    },
    isUp: () => isUp,
    up: (timeoutMs) =>
      waitUp(
        () => isUp,
        () => nc.isClosed(),
        waiting,
        timeoutMs,
      ),
    closed,
    drain: (timeoutMs = DRAIN_TIMEOUT_MS) => drain(nc, () => isUp, timeoutMs),
    close: () => nc.close(),
  };
}

/** nats.js sets INFO before `connect` resolves. */
function missingInfo(): never {
  throw new CotalError(ErrorCode.Internal, "the broker sent no INFO");
}

function waitUp(
  isUp: () => boolean,
  isClosed: () => boolean,
  waiting: Set<() => void>,
  timeoutMs: number,
): Promise<void> {
  const down = (message: string) =>
    new CotalError(ErrorCode.Unavailable, message, {
      outcome: Outcome.NotExecuted,
      next: "check that the broker is running; an open connection reconnects automatically",
    });
  if (isClosed()) return Promise.reject(down("the connection is closed"));
  if (isUp()) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      clearTimeout(timer);
      waiting.delete(settle);
      if (isUp()) resolve();
      else
        reject(
          down(isClosed() ? "the connection is closed" : `could not reconnect to the broker within ${timeoutMs} ms`),
        );
    };
    const timer = setTimeout(settle, timeoutMs);
    waiting.add(settle);
  });
}

/** The nats.js drain can wait forever for a dead server, so close the connection after a timeout. */
async function drain(nc: NatsConnection, isUp: () => boolean, timeoutMs: number): Promise<void> {
  if (nc.isClosed()) return;
  if (!isUp()) return nc.close();
  // The drain rejects if the connection drops. Closing is then all that remains.
  const drained = nc.drain().catch(() => undefined);
  await waitAtMost(drained, timeoutMs);
  if (!nc.isClosed()) await nc.close();
}

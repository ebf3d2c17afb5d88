/** Classifies connection and login failures. See `connect.ts` for which ones are final. */
import {
  AuthorizationError,
  ConnectionError,
  type NatsConnection,
  TimeoutError,
  UserAuthenticationExpiredError,
} from "@nats-io/transport-node";
import { CotalError, ErrorCode, Outcome, loginTimeoutError, notExecuted } from "../../contract/errors.ts";
import type { TrackedAuthenticator } from "./authenticator.ts";
import type { ConnectOptions, ReconnectPolicy } from "./connection.ts";
import { isLineTooLong } from "./diagnose.ts";
import { httpPortError } from "./http-port.ts";
import { isWebSocketAddress } from "./websocket-address.ts";
import { fromNats } from "../errors.ts";
import { assertBrokerVersion } from "./minimum-version.ts";

/**
 * Longer than the broker's two-second login timeout. A JWT signed by a rotated key is rejected only after that time,
 * and the client must see the rejection, rather than time out, to fetch a new credential.
 */
export const DEFAULT_CONNECT_TIMEOUT_MS = 4000;
/**
 * nats-server 2.15 reports an unanswered auth callout as a rejection, so one that takes this long counts as a timeout.
 */
const CALLOUT_TIMEOUT_MS = 1950;
/** No server's line limit is below this, so a shorter CONNECT was dropped for another reason. */
const SHORTEST_SUSPECT_BYTES = 512;

/** Number of consecutive rejected logins that closes the connection. */
export const denialsAllowed = ({ denials, kind }: ReconnectPolicy): number => denials ?? (kind === "endless" ? 3 : 1);

/** With a credential provider, a rejected login is retried at least once: the credential may just have changed. */
export const MIN_PROVIDER_DENIALS = 2;

export function bearerRejectedError(cause: unknown): CotalError {
  return new CotalError(ErrorCode.Unauthenticated, "the broker rejected a newly issued bearer token", {
    outcome: Outcome.NotExecuted,
    next: "run cotal doctor on the machine that hosts the space, and check the auth service's log for the reason",
    cause,
  });
}

/** Returns an error if a newly established connection must not be used. */
export function validateConnection(
  nc: NatsConnection,
  options: ConnectOptions,
  auth: TrackedAuthenticator,
): CotalError | undefined {
  if (auth.failure() !== undefined) return credentialError(auth.failure());
  try {
    assertBrokerVersion(nc.info?.version ?? "", options.minimumVersion);
    return undefined;
  } catch (thrown) {
    return fromNats(thrown);
  }
}

/** True for failures that no retry can fix, such as an unsupported broker version or an oversized CONNECT line. */
export const isTerminal = (error: CotalError): boolean => error.code === ErrorCode.FailedPrecondition;

/** Converts a failed connection attempt to a `CotalError`. `reachedConnect` means that it sent a CONNECT line. */
export async function explainConnectFailure(
  thrown: unknown,
  options: ConnectOptions,
  auth: TrackedAuthenticator,
  reachedConnect: boolean,
): Promise<CotalError> {
  if (auth.failure() !== undefined) return credentialError(auth.failure());
  const isBearerDenial = thrown instanceof AuthorizationError && options.credentialProvider !== undefined;
  if (isBearerDenial && auth.sinceLoginMs() >= CALLOUT_TIMEOUT_MS) {
    return loginTimeoutError("connect: login timed out at the broker", LOGIN_TIMEOUT_ADVICE);
  }
  const wrongPort = reachedConnect ? undefined : await explainSilence(thrown, options.servers);
  if (wrongPort !== undefined) return wrongPort;
  const error = connectError(thrown, options.timeoutMs ?? DEFAULT_CONNECT_TIMEOUT_MS, reachedConnect);
  if (error.code === ErrorCode.Unauthenticated || !reachedConnect) return error;
  return (await controlLineError(options, auth)) ?? error;
}

/** Checks a single address that sent no greeting. With several, trying the next one soon matters more. */
async function explainSilence(
  thrown: unknown,
  [server, ...others]: readonly string[],
): Promise<CotalError | undefined> {
  const wasSilent = thrown === undefined || thrown instanceof TimeoutError;
  if (!wasSilent || server === undefined || others.length > 0 || isWebSocketAddress(server)) return undefined;
  return httpPortError(server);
}

/** The broker passes logins with an unknown key to the auth service, so either one can cause a login timeout. */
const LOGIN_TIMEOUT_ADVICE = "the broker is unresponsive or is waiting for the auth service; check the logs of both";

function connectError(thrown: unknown, timeoutMs: number, reachedConnect: boolean): CotalError {
  const unavailable = (text: string): CotalError =>
    new CotalError(ErrorCode.Unavailable, `connect: ${text}`, {
      outcome: Outcome.NotExecuted,
      next: "check that the broker is running at this address, and check its log",
      cause: thrown,
    });
  // A refused connection is a `ConnectionError` too, but has the socket's error as its cause.
  const wasDropped = reachedConnect && thrown instanceof ConnectionError && thrown.cause === undefined;
  if (wasDropped || thrown === undefined) return unavailable("the broker closed the connection");
  if (thrown instanceof TimeoutError)
    return loginTimeoutError(`connect: login timed out after ${timeoutMs} ms`, LOGIN_TIMEOUT_ADVICE);
  const error = fromNats(thrown, "connect");
  // Replace the default JetStream advice, which does not apply before connecting.
  if (error.code === ErrorCode.Unavailable) return unavailable(error.message.replace(/^connect: /, ""));
  // nats.js throws a plain Error if the server does not start with INFO.
  const isPlainError = error.code === ErrorCode.Internal && thrown instanceof Error && !("code" in thrown);
  return isPlainError ? unavailable("the server at this address is not a nats-server") : error;
}

/** Returns an error if probing shows that the CONNECT line exceeds `max_control_line`. */
export async function controlLineError(
  options: ConnectOptions,
  auth: TrackedAuthenticator,
): Promise<CotalError | undefined> {
  const bytes = auth.connectBytes();
  if (bytes < SHORTEST_SUSPECT_BYTES) return undefined;
  const { servers, tls, timeoutMs = DEFAULT_CONNECT_TIMEOUT_MS } = options;
  if (!(await isLineTooLong({ servers, timeoutMs, ...(tls === undefined ? {} : { tls }) }, bytes))) return undefined;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `the broker closed the connection during CONNECT: its max_control_line is too small for the ${bytes} bytes of this login`,
    "set max_control_line to 65536 on every server and reload it",
  );
}

export function credentialError(cause: unknown): CotalError {
  if (cause instanceof CotalError) return cause;
  return new CotalError(ErrorCode.Unauthenticated, "cannot read the credential for this connection", {
    outcome: Outcome.NotExecuted,
    next: "check this process's credential file",
    cause,
  });
}

/** Whether the error is a rejected or expired login. */
export const isDenial = (error: Error): boolean =>
  error instanceof AuthorizationError || error instanceof UserAuthenticationExpiredError;

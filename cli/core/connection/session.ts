/**
 * Opens an SDK session for one command.
 *
 * Invariants
 * 1. The first connection fails as `unavailable` after a few attempts. Once connected, long-running commands (`tail`,
 *    `join`) reconnect indefinitely.
 * 2. Session events that matter to the user are printed to standard error, once each.
 */
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import { connect } from "../../../shared/sdk/session/session.ts";
import type { SessionEvent } from "../../../shared/messaging/client/events.ts";
import type { SessionOptions } from "../../../shared/sdk/session/options.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { isExchangeError } from "../../../shared/identity/client/exchange.ts";
import type { SessionCredentials } from "../../../shared/identity/client/identity.ts";
import { type CotalError, ErrorCode, isTimeout, toCotalError } from "../../../shared/core/contract/errors.ts";
import { withMintAdvice } from "../../identity/minted-capabilities.ts";
import type { Output } from "../output/output.ts";
import { withConnectAdvice, rejectedLoginError, wakeTarget } from "./connect.ts";
import type { Target } from "./target.ts";
import { oneLine } from "../output/text.ts";
import { RESTART_MS } from "../../../shared/endpoints/client/restart-wait.ts";
import { retryWithNotice } from "./slow-space.ts";

export type CliSessionOptions = {
  readonly target: Target;
  readonly credentials: SessionCredentials;
  readonly out: Output;
  /** True for a long-running command, which appears in the roster. */
  readonly isLongRunning: boolean;
  /** Whether a login that times out is repeated for minutes, and a restarting auth service is waited for. */
  readonly waitsIfSlow?: boolean;
  readonly role?: string;
  /** The capability that the command usually needs. It only improves the advice of a refusal. */
  readonly capability?: string;
};

/** Attempts at the first connection. Total time is limited too, because one attempt can hang for seconds. */
const MAX_CONNECT_ATTEMPTS = 3;
const CONNECT_TIMEOUT_MS = 9000;
/** If the first connection is rate-limited for longer than this, the command fails instead of waiting. */
const LONG_WAIT_MS = 5000;
const LONG_OUTAGE_MS = 20_000;
const LONG_OUTAGE = "Still reconnecting. If your network works, the space was stopped or removed; ask its operator.";

/** Opens a session, calls `run`, and always drains it. */
export async function withSession<T>(options: CliSessionOptions, run: (session: Session) => Promise<T>): Promise<T> {
  const startedAt = performance.now();
  const mayBeRestarting = (error: CotalError): boolean =>
    isExchangeError(error) && error.code === ErrorCode.Unavailable && performance.now() - startedAt < RESTART_MS;
  const session = await retryWithNotice(
    options.out,
    (error) => options.waitsIfSlow === true && (isTimeout(error) || mayBeRestarting(error)),
    () => openSession(options),
  );
  try {
    return await run(session);
  } catch (thrown) {
    const error = toCotalError(thrown);
    const { target, credentials, capability } = options;
    if (error.code === ErrorCode.Unauthenticated) throw rejectedLoginError(target, credentials, error);
    throw (capability === undefined ? undefined : withMintAdvice(error, credentials, capability)) ?? thrown;
  } finally {
    await session.drain();
  }
}

/** Opens a session that the caller must drain or close. */
export async function openSession(
  { target, credentials, out, isLongRunning, role }: CliSessionOptions,
  overrides: Partial<SessionOptions> = {},
): Promise<Session> {
  await wakeTarget(target);
  const giveUp = new AbortController();
  const notices = createNotices(out, isLongRunning);
  const startedAt = performance.now();
  let isOpen = false;
  let lastError: CotalError | undefined;
  const onEvent = (event: SessionEvent): void => {
    if (isOpen) return notices(event);
    if (event.type !== "retrying") return;
    lastError = event.error ?? lastError;
    const isLongRateLimit = event.waitMs > LONG_WAIT_MS && event.error?.code === ErrorCode.ResourceExhausted;
    const hasTimeLeft = performance.now() - startedAt < CONNECT_TIMEOUT_MS;
    if (event.failures >= MAX_CONNECT_ATTEMPTS || isLongRateLimit || !hasTimeLeft) giveUp.abort();
  };
  const connectSession = async (): Promise<Session> => {
    try {
      return await connect({
        ownPosts: true,
        // Keep pulls short, because shutdown waits for outstanding ones.
        limits: { pullExpiresMs: 500 },
        ...brokersAt(target.server),
        space: target.space,
        credentials,
        presence: isLongRunning,
        signal: giveUp.signal,
        onEvent,
        ...(role === undefined ? {} : { role }),
        ...overrides,
      });
    } catch (thrown) {
      if (giveUp.signal.aborted && lastError !== undefined) throw lastError;
      throw thrown;
    }
  };
  const session = await withConnectAdvice(target, connectSession, credentials);
  isOpen = true;
  return session;
}

/** Prints session events as notices, suppressing repeats. */
function createNotices(out: Output, isLongRunning: boolean): (event: SessionEvent) => void {
  let isUp = true;
  let downSince = 0;
  const printed = new Set<string>();
  const printOnce = (event: SessionEvent, text: string): void => {
    if (printed.has(text)) return;
    printed.add(text);
    out.notice({ kind: "notice", about: event.type, message: text }, oneLine(text));
  };
  return (event) => {
    switch (event.type) {
      case "down":
        // Reconnecting with a renewed credential is routine.
        if (event.expired === true) return undefined;
        isUp = false;
        downSince = performance.now();
        return out.notice({ kind: "notice", about: "down" }, "Connection lost; reconnecting.");
      case "up":
        if (!isUp) out.notice({ kind: "notice", about: "up" }, "Reconnected.");
        isUp = true;
        return undefined;
      case "refused":
        // A one-shot command reports the rejection as its error.
        if (!isLongRunning) return undefined;
        return printOnce(event, `${event.channel === undefined ? "" : `#${event.channel}: `}${event.error.message}`);
      case "shortfall":
        // A channel was joined, but its durable membership is not stored yet.
        return printOnce(event, event.message);
      case "joined-durable":
        return printOnce(event, `Offline delivery is now enabled for #${event.channel}.`);
      case "retrying":
        if (!isUp && performance.now() - downSince > LONG_OUTAGE_MS) printOnce(event, LONG_OUTAGE);
        // Print only exchange errors. The "down" event has already reported a broker outage.
        if (event.error === undefined || !isExchangeError(event.error)) return undefined;
        return printOnce(event, event.error.message);
      case "unrenewed":
        return printOnce(event, `Cannot renew your sign-in: ${event.error.message}`);
      case "rejected":
        return printOnce(event, `Skipped an invalid message (${event.reason}: ${event.detail}).`);
      case "dropped":
        return printOnce(event, "Channel messages arrived faster than they could be shown; the oldest were dropped.");
      case "durable-missing":
        return printOnce(event, `Inbox ${event.durable} is not responding; run cotal doctor.`);
      case "takes-nothing":
        // The session cannot take role requests.
        return printOnce(event, `${event.message}; ${event.next}`);
      case "replay-failed":
        return printOnce(event, `Cannot read the history of #${event.channel}: ${event.error.message}`);
      default:
        return undefined;
    }
  };
}

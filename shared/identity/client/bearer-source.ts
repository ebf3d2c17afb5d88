/**
 * Manages a session's bearer token: fetches it before connecting, renews it before expiry, and fetches another if the
 * broker rejects it.
 *
 * Invariants
 * 1. One request runs at a time, and retries use jittered exponential backoff. After a 429 there are no requests and no
 *    connection attempts until the requested delay has passed (§10).
 * 2. Renewal starts at 60 to 75% of the bearer's lifetime, and a failure is retried at least once before expiry. A
 *    renewal missed while the process was suspended runs immediately.
 * 3. `current` never returns a bearer that has expired, was rejected by the broker, or belongs to a different lifecycle
 *    than the first one. The session's inbox, consumers and subjects are tied to that lifecycle.
 * 4. A rejection by the exchange is final only once no valid bearer remains. Until then the request is retried, because
 *    the grant may be restored.
 */
import { backoffDelay } from "../../core/async/backoff.ts";
import { setLongTimeout } from "../../core/async/wait.ts";
import type { CredentialProvider, CredentialFailure } from "../../core/broker/connection/credential-provider.ts";
import {
  type CotalError,
  ErrorCode,
  loginTimeoutError,
  notExecuted,
  toCotalError,
} from "../../core/contract/errors.ts";
import { type ExchangedBearer, retryAfterMs } from "./exchange.ts";
import { LOCAL_RETRIES } from "../../core/broker/connection/reconnect-delay.ts";

/** All times are in milliseconds. */
export type Clock = {
  /** Monotonic time. It may stop while the machine sleeps. */
  readonly now: () => number;
  /** Wall-clock time. It may jump in either direction. */
  readonly wall: () => number;
  /** Schedules a callback and returns a function that cancels it. */
  readonly after: (ms: number, run: () => void) => () => void;
};

export type BearerSourceOptions = {
  /** Makes one request to the exchange. */
  readonly fetch: (signal: AbortSignal) => Promise<ExchangedBearer>;
  readonly clock?: Clock;
  /** A number in [0, 1). */
  readonly random?: () => number;
};

export type BearerSource = CredentialProvider & {
  /** Returns the current bearer. Throws if there is no valid one. */
  readonly current: () => ExchangedBearer;
};

/** Renewal starts at this fraction of the lifetime, plus up to `RENEW_SPREAD`. */
const RENEW_FROM = 0.6;
const RENEW_SPREAD = 0.15;
/** Number of retries whose delay is shortened to fit before expiry. Later ones use plain backoff. */
const FAST_RETRIES = 3;
/** Minimum time between renewals, even for very short-lived bearers. */
const MIN_RENEW_MS = 5000;
const BACKOFF = { baseMs: 1000, capMs: 30_000, jitter: 0.5 };
/** For a space on this machine whose auth service is unavailable, and so is probably being restarted. */
const QUICK_BACKOFF = { baseMs: 400, capMs: 400, jitter: 0.5 };
/** The shortest delay of one of the `FAST_RETRIES`. */
const MIN_WAIT_MS = 1000;
/** Bounds on the timeout of one request to the exchange. */
const MAX_ATTEMPT_MS = 10_000;
const MIN_ATTEMPT_MS = 1000;
/** Uptime after which the count of broker rejections is reset. */
const STABLE_MS = 10_000;
/** Long delays are split into steps, so that expiry is noticed soon after the machine wakes from sleep. */
const MAX_TIMER_MS = 15_000;

/** Errors that a retry alone cannot fix. */
const PERMANENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.BadRequest,
  ErrorCode.Unauthenticated,
  ErrorCode.PermissionDenied,
  ErrorCode.NotFound,
  ErrorCode.FailedPrecondition,
  ErrorCode.Expired,
  ErrorCode.Unimplemented,
]);

/** A bearer and its expiry on the monotonic and wall clocks. It expires when either clock says so. */
type CachedBearer = { readonly token: ExchangedBearer; readonly until: number; readonly wallUntil: number };

export function createBearerSource(options: BearerSourceOptions): BearerSource {
  const { fetch, clock = SYSTEM_CLOCK, random = Math.random } = options;
  const listeners = new Set<(event: CredentialFailure) => void>();
  let cached: CachedBearer | undefined;
  let firstBearer: ExchangedBearer | undefined;
  let finalError: CotalError | undefined;
  let rejectedByBroker = false;
  let retryQuickly = false;
  let failures = 0;
  let brokerRejections = 0;
  let acceptedAt: number | undefined;
  let rateLimitedUntil = 0;
  let dueAt = 0;
  let cancelTimer: (() => void) | undefined;
  let activeRequest: AbortController | undefined;
  let waiting: { readonly resolve: () => void; readonly reject: (error: CotalError) => void }[] = [];

  const remainingLifetimeMs = (): number =>
    cached === undefined ? 0 : Math.min(cached.until - clock.now(), cached.wallUntil - clock.wall());
  const isRateLimited = (): boolean => clock.now() < rateLimitedUntil;
  const isUsable = (): boolean =>
    finalError === undefined && !rejectedByBroker && remainingLifetimeMs() > 0 && !isRateLimited();

  const emit = (event: CredentialFailure): void => {
    for (const listener of listeners) listener(event);
  };

  const wakeWaiters = (error?: CotalError): void => {
    const waiters = waiting;
    waiting = [];
    for (const { resolve, reject } of waiters) {
      if (error === undefined) resolve();
      else reject(error);
    }
  };

  const failPermanently = (error: CotalError): void => {
    if (finalError !== undefined) return;
    finalError = error;
    cached = undefined;
    cancelTimer?.();
    activeRequest?.abort();
    wakeWaiters(error);
    emit({ error, isFinal: true, failures, waitMs: 0 });
  };

  /** Schedules the next attempt, replacing any earlier schedule. */
  const schedule = (ms: number): void => {
    dueAt = clock.now() + ms;
    startTimer();
  };

  const startTimer = (): void => {
    cancelTimer?.();
    cancelTimer = clock.after(Math.max(0, Math.min(dueAt - clock.now(), MAX_TIMER_MS)), () => {
      cancelTimer = undefined;
      if (finalError !== undefined || activeRequest !== undefined) return;
      if (clock.now() >= dueAt || missedRenewal()) void fetchBearer();
      else startTimer();
    });
  };

  /** Whether the bearer expired before its scheduled renewal ran, for example during sleep. */
  const missedRenewal = (): boolean =>
    cached !== undefined && failures === 0 && dueAt < cached.until && remainingLifetimeMs() <= 0 && !isRateLimited();

  const fetchBearer = async (): Promise<void> => {
    cancelTimer?.();
    cancelTimer = undefined;
    const controller = new AbortController();
    activeRequest = controller;
    const [requestedAt, requestedAtWall, remainingMs] = [clock.now(), clock.wall(), remainingLifetimeMs()];
    // Spend at most a third of the remaining lifetime on one request, to leave time for a retry.
    const timeoutMs = Math.max(
      MIN_ATTEMPT_MS,
      remainingMs > 0 ? Math.min(MAX_ATTEMPT_MS, remainingMs / 3) : MAX_ATTEMPT_MS,
    );
    try {
      const token = await withTimeout(fetch(controller.signal), timeoutMs, controller);
      if (finalError === undefined) onFetched(token, requestedAt, requestedAtWall);
    } catch (thrown) {
      if (finalError === undefined) onFailure(toCotalError(thrown));
    } finally {
      activeRequest = undefined;
    }
  };

  /** Rejects after `ms`, even if the request ignores the abort signal. */
  const withTimeout = <T>(request: Promise<T>, ms: number, controller: AbortController): Promise<T> =>
    new Promise<T>((resolve, reject) => {
      const cancelTimeout = clock.after(ms, () => controller.abort());
      const onAbort = (): void => {
        cancelTimeout();
        reject(timeoutError(ms));
      };
      controller.signal.addEventListener("abort", onAbort, { once: true });
      void request.then(resolve, reject).finally(cancelTimeout);
    });

  const onFetched = (token: ExchangedBearer, requestedAt: number, requestedAtWall: number): void => {
    if (
      firstBearer !== undefined &&
      (firstBearer.owner !== token.owner || firstBearer.lifecycleUid !== token.lifecycleUid)
    ) {
      return failPermanently(lifecycleChangedError());
    }
    if (token.lifeMs <= clock.now() - requestedAt) return onFailure(alreadyExpiredError());
    firstBearer ??= token;
    cached = { token, until: requestedAt + token.lifeMs, wallUntil: requestedAtWall + token.lifeMs };
    failures = 0;
    rejectedByBroker = false;
    schedule(Math.max(MIN_RENEW_MS, requestedAt - clock.now() + token.lifeMs * (RENEW_FROM + RENEW_SPREAD * random())));
    wakeWaiters();
  };

  const onFailure = (error: CotalError): void => {
    const remainingMs = rejectedByBroker ? 0 : remainingLifetimeMs();
    if (PERMANENT_ERRORS.has(error.code) && remainingMs <= 0) return failPermanently(error);
    failures += 1;
    const retryAfter = retryAfterMs(error);
    let waitMs = backoff(failures - 1);
    if (retryAfter !== undefined) {
      // An overloaded exchange asks for one second every time, so only the backoff lets it recover.
      const backoffMs = remainingMs > 0 ? Math.min(waitMs, remainingMs / 3) : waitMs;
      waitMs = Math.max(backoffMs, retryAfter + random() * BACKOFF.baseMs);
      rateLimitedUntil = clock.now() + retryAfter;
    } else if (rejectedByBroker && retryQuickly && error.code === ErrorCode.Unavailable) {
      const slowRetries = failures - 1 - LOCAL_RETRIES;
      waitMs = slowRetries < 0 ? backoffDelay(QUICK_BACKOFF, 0, random) : backoff(slowRetries);
      // The broker rejected the bearer probably because the auth service is down, so that rejection does not count.
      brokerRejections = 0;
    } else if (remainingMs > 0 && failures <= FAST_RETRIES) {
      waitMs = Math.max(MIN_WAIT_MS, Math.min(waitMs, remainingMs / 3));
    }
    schedule(waitMs);
    wakeWaiters(error);
    emit({ error, isFinal: false, failures, waitMs: Math.round(waitMs) });
  };

  const backoff = (after: number): number => backoffDelay(BACKOFF, after, random);

  return {
    current: () => {
      if (isUsable() && cached !== undefined) return cached.token;
      throw finalError ?? noBearerError();
    },
    isReady: () => {
      if (isUsable()) return true;
      if (finalError === undefined && activeRequest === undefined && missedRenewal()) void fetchBearer();
      return false;
    },
    ready: (signal) => {
      if (isUsable()) return Promise.resolve();
      if (finalError !== undefined) return Promise.reject(finalError);
      return new Promise((resolve, reject) => {
        const cancel = (): void => {
          waiting = waiting.filter((waiter) => waiter !== entry);
          reject(cancelledError());
        };
        const done = (): void => signal?.removeEventListener("abort", cancel);
        const entry = {
          resolve: () => {
            done();
            resolve();
          },
          reject: (error: CotalError) => {
            done();
            reject(error);
          },
        };
        if (signal?.aborted === true) return reject(cancelledError());
        signal?.addEventListener("abort", cancel, { once: true });
        waiting.push(entry);
        if (activeRequest === undefined && (cancelTimer === undefined || missedRenewal())) void fetchBearer();
      });
    },
    waitMs: () =>
      activeRequest !== undefined || cancelTimer === undefined ? 0 : Math.max(0, Math.round(dueAt - clock.now())),
    ended: () => finalError,
    accepted: () => {
      acceptedAt = clock.now();
    },
    refused: (hint) => {
      if (finalError !== undefined || rejectedByBroker) return;
      retryQuickly = hint?.retryQuickly === true;
      if (acceptedAt !== undefined && (retryQuickly || clock.now() - acceptedAt >= STABLE_MS)) brokerRejections = 0;
      acceptedAt = undefined;
      rejectedByBroker = true;
      brokerRejections += 1;
      // A request already in flight predates the rejection, but its result is good enough for the next attempt.
      if (activeRequest !== undefined) return;
      // Fetch at once after the first rejection, and back off after later ones. A rate limit applies to both.
      schedule(Math.max(brokerRejections === 1 ? 0 : backoff(brokerRejections - 2), rateLimitedUntil - clock.now()));
    },
    watch: (listener) => void listeners.add(listener),
    close: () => {
      listeners.clear();
      failPermanently(closedError());
    },
  };
}

const SYSTEM_CLOCK: Clock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  after: (ms, run) => setLongTimeout(run, ms),
};

const timeoutError = (ms: number): CotalError =>
  loginTimeoutError(
    `the token exchange timed out after ${Math.round(ms)} ms`,
    "check that the auth service is running; the request will be retried",
  );

const alreadyExpiredError = (): CotalError =>
  notExecuted(
    ErrorCode.Unavailable,
    "the exchange returned an expired bearer token",
    "check the clocks on the auth service's machines",
  );

const lifecycleChangedError = (): CotalError =>
  notExecuted(
    ErrorCode.FailedPrecondition,
    "this actor was enrolled again, so the session's identity is no longer valid",
    "open a new session",
  );

const noBearerError = (): CotalError =>
  notExecuted(ErrorCode.Unavailable, "no valid bearer token is available", "wait for the token to be renewed");

const cancelledError = (): CotalError =>
  notExecuted(ErrorCode.Cancelled, "the wait for a bearer token was cancelled", "try again");
const closedError = (): CotalError => notExecuted(ErrorCode.Cancelled, "the session is closed", "open a new session");

/**
 * Lets calls wait while the only instance of a daemon or of a user's service restarts.
 *
 * Invariants
 * 1. A request is sent again only if no instance received it, so nothing runs twice.
 * 2. When the wait is over, a call fails with the same error as without it.
 * 3. Calls fail at once if the daemon has never answered, or has been absent for longer than a restart takes. A space
 *    may run without an optional daemon, and callers must not wait for that one each time.
 */
import { type RetryPolicy, retry } from "../../core/async/retry.ts";
import { DEFAULT_DEADLINE_MS } from "../contract/wire/envelope.ts";
import { isCoreEndpoint } from "../contract/wire/names.ts";
import { isNoRespondersError } from "./call-errors.ts";
import type { Call } from "./caller.ts";
import type { EndpointClient } from "./endpoint-client.ts";

export const RESTART_MS = 30_000;
const BACKOFF = { baseMs: 100, capMs: 1000, jitter: 0.5 };
/** An attempt with less time could end with an unknown outcome, where giving up has a certain one. */
const MIN_ATTEMPT_MS = 2000;

export type RestartWatch = {
  /** Does not wait. For background work, which has its own retries. */
  readonly immediate: Call;
  /** Returns a caller that waits until a call's deadline, or for `minMs` if that is longer. */
  readonly waiting: (minMs?: number) => Call;
};

/** `expected` names the endpoints to wait for even before their first answer. */
export function watchRestarts(call: Call, expected: readonly string[] = []): RestartWatch {
  const known = new Set(expected);
  /** By endpoint: the first and the latest time that it had no instance. */
  const outages = new Map<string, { readonly firstAt: number; readonly lastAt: number }>();

  const mayBeRestarting = (endpoint: string): boolean => {
    const now = performance.now();
    const outage = outages.get(endpoint);
    // After a long time without calls, this may be another outage.
    const firstAt = outage !== undefined && now - outage.lastAt < RESTART_MS ? outage.firstAt : now;
    outages.set(endpoint, { firstAt, lastAt: now });
    return now - firstAt < RESTART_MS;
  };
  const immediate: Call = async (endpoint, ...rest) => {
    const result = await call(endpoint, ...rest);
    known.add(endpoint);
    outages.delete(endpoint);
    return result;
  };
  const waiting =
    (minMs = 0): Call =>
    (endpoint, command, args, options) => {
      const deadlineMs = options?.deadlineMs ?? DEFAULT_DEADLINE_MS;
      const waitMs = Math.max(deadlineMs, minMs);
      const endsAt = performance.now() + waitMs;
      const policy: RetryPolicy = {
        retryIf: (error) => isNoRespondersError(error) && known.has(endpoint) && mayBeRestarting(endpoint),
        delay: BACKOFF,
        timeoutMs: waitMs - MIN_ATTEMPT_MS,
        isTimeoutStrict: true,
        signal: options?.signal,
      };
      return retry(policy, (retries) => {
        if (retries === 0) return immediate(endpoint, command, args, options);
        const leftMs = Math.max(MIN_ATTEMPT_MS, Math.floor(endsAt - performance.now()));
        return immediate(endpoint, command, args, { ...options, deadlineMs: Math.min(deadlineMs, leftMs) });
      });
    };
  return { immediate, waiting };
}

/**
 * Makes the client's calls wait, unless they set `retry` or name one instance. They wait for a user's service even
 * before its first answer, because a capability covers only a service that has registered.
 */
export function withRestartWait(client: EndpointClient): EndpointClient {
  const callers = new Map<string, Call>();
  const waitingFor = (endpoint: string): Call => {
    const expected = isCoreEndpoint(endpoint) ? [] : [endpoint];
    const call = callers.get(endpoint) ?? watchRestarts(client.call, expected).waiting();
    callers.set(endpoint, call);
    return call;
  };
  return {
    ...client,
    call: (endpoint, command, args, options) => {
      const waits = options?.retry === undefined && options?.instance === undefined;
      const call = waits ? waitingFor(endpoint) : client.call;
      return call(endpoint, command, args, options);
    },
  };
}

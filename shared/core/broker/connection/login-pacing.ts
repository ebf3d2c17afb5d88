/**
 * Decides when a connection with a credential provider may try to log in again.
 *
 * The broker does not say why it has rejected a login. The credential may be outdated, or the auth service may be busy
 * because thousands of clients have lost their broker. A token exchange for each rejection would keep it busy.
 *
 * Invariants
 * 1. No login is sent without a valid credential, or before the result of the previous login has been handled.
 * 2. The first rejection makes the provider fetch a credential. Later ones do so once a minute, and otherwise only wait.
 */
import { backoffDelay } from "../../async/backoff.ts";
import { pause } from "../../async/wait.ts";
import type { CredentialProvider } from "./credential-provider.ts";

const REFETCH_MS = 60_000;
const BACKOFF = { baseMs: 1000, capMs: 30_000, jitter: 0.5 };
const POLL_MS = 100;

type PacingOptions = {
  readonly provider: CredentialProvider;
  /** Whether the result of every login has been handled. */
  readonly isSettled: () => boolean;
  /** Whether the policy allows any number of attempts. Otherwise each of the few gets a new credential. */
  readonly isEndless: boolean;
  /** See `CredentialProvider.refused`. */
  readonly retryQuickly: boolean;
  /** Aborts when the connection closes. */
  readonly closed: AbortSignal;
};

export type LoginPacing = {
  /** `count` is the number of rejections since the connection was last up, including this one. */
  readonly rejected: (count: number) => void;
  /** Resolves when a login may be sent, or the connection has closed. */
  readonly untilAllowed: () => Promise<void>;
};

export function createLoginPacing({
  provider,
  isSettled,
  isEndless,
  retryQuickly,
  closed,
}: PacingOptions): LoginPacing {
  let refetchedAt = 0;
  let notBefore = 0;
  return {
    rejected: (count) => {
      const now = performance.now();
      const isRepeated = count > 1 && isEndless && !retryQuickly;
      if (isRepeated) notBefore = now + backoffDelay(BACKOFF, count - 2);
      if (isRepeated && now - refetchedAt < REFETCH_MS) return;
      refetchedAt = now;
      provider.refused({ retryQuickly });
    },
    untilAllowed: async () => {
      while (!closed.aborted) {
        const backoffMs = notBefore - performance.now();
        if (backoffMs > 0) await pause(backoffMs, closed);
        else if (!isSettled()) await pause(POLL_MS, closed);
        else if (provider.isReady()) return;
        // The provider reports its failures to the connection, and tries again by itself.
        else await provider.ready(closed).catch(() => pause(POLL_MS, closed));
      }
    },
  };
}

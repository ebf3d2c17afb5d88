/**
 * The interface for credentials that are fetched asynchronously and expire. The broker waits only two seconds for a
 * login, so `login-pacing.ts` delays each reconnect until a credential is available.
 *
 * Invariants
 * 1. No connection attempt is made while the provider has no valid credential.
 * 2. The provider decides whether a rejected login is final, because the broker gives no reason.
 */
import type { CotalError } from "../../contract/errors.ts";

export type CredentialFailure = {
  readonly error: CotalError;
  /** True if the provider has failed permanently. */
  readonly isFinal: boolean;
  /** Failed fetches since the last successful one. */
  readonly failures: number;
  /** Milliseconds until the next attempt, or 0 after a final failure. */
  readonly waitMs: number;
};

export type CredentialProvider = {
  /** Resolves once a credential is available. Rejects if the next fetch fails. */
  readonly ready: (signal?: AbortSignal) => Promise<void>;
  readonly isReady: () => boolean;
  /** Milliseconds until the next attempt. */
  readonly waitMs: () => number;
  /** The permanent failure, if there was one. */
  readonly ended: () => CotalError | undefined;
  /** Reports that the broker accepted the credential. */
  readonly accepted: () => void;
  /**
   * Reports that the broker rejected it. The provider is not ready until it has fetched again. `retryQuickly` means
   * that the space is on this machine, so a service that is unavailable is probably being restarted.
   */
  readonly refused: (hint?: { readonly retryQuickly: boolean }) => void;
  readonly watch: (listener: (failure: CredentialFailure) => void) => void;
  readonly close: () => void;
};

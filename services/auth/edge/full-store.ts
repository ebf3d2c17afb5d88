/**
 * Lets the exchange explain a login that failed because the store is full. Every login is recorded in the ledger, and
 * the broker gives a rejected client no reason. The client then asks for a new bearer token.
 */
import { isStoreFull } from "../../../shared/core/broker/errors.ts";

/** Longer than a client's first retry delay, and short enough that logins work again soon after space is freed. */
const REPORT_MS = 2000;
/** Longer than all the retries of one client. */
const SUSPECT_MS = 60_000;

export type FullStore = {
  /** Takes the cause of a failed login. */
  readonly note: (cause: unknown) => void;
  /** Throws the error of a login that has just found the store full. */
  readonly assertRoom: () => void;
  /** Whether the store may still be full. An exchange must then write, which shows whether it is. */
  readonly mayBeFull: () => boolean;
};

export function watchFullStore(now: () => number): FullStore {
  let latest: { readonly cause: unknown; readonly at: number } | undefined;
  return {
    note: (cause) => {
      if (isStoreFull(cause)) latest = { cause, at: now() };
    },
    mayBeFull: () => latest !== undefined && now() - latest.at < SUSPECT_MS,
    assertRoom: () => {
      if (latest !== undefined && now() - latest.at < REPORT_MS) throw latest.cause;
    },
  };
}

/**
 * Records the credentials of a daemon that mints its own but does not write the ledger.
 *
 * Invariants
 * 1. The daemon's identity comes from the request subject, which the broker enforces. The command handler must first
 *    verify that it is an allowed daemon.
 * 2. A row cannot outlive the maximum lifetime of a daemon credential.
 */
import { badRequest } from "../../../core/contract/errors.ts";
import type { DaemonEnterArgs } from "../../contract/shapes.ts";
import { recordRootCredential } from "./record.ts";
import { beginNextEpoch } from "../lifecycle/epoch.ts";
import { type Holder, activateSelf } from "../lifecycle/daemon-lifecycle.ts";
import type { LedgerStore } from "../store.ts";
import { CredentialLifetime } from "../../../core/keys/lifetimes.ts";

const CLOCK_SKEW_SECONDS = 60;

export async function recordDaemonRows(
  ledger: LedgerStore,
  { principal, uid }: Holder,
  { begin, credentials }: DaemonEnterArgs,
  /** Epoch milliseconds. */
  now: number,
): Promise<{ readonly epoch?: number }> {
  const maxExpiry = Math.floor(now / 1000) + CredentialLifetime.Host + CLOCK_SKEW_SECONDS;
  if (credentials.some(({ expires }) => expires > maxExpiry)) {
    throw badRequest(
      "a daemon credential can be valid for at most one day",
      "mint it with the lifetime of its profile, and synchronise both machines' clocks with NTP",
    );
  }
  await activateSelf(ledger, { principal, uid });
  // A daemon sets `begin` when it starts, to get a new epoch.
  const epoch = begin ? await beginNextEpoch(ledger, principal, uid) : undefined;
  for (const { credentialId, expires } of credentials) {
    await recordRootCredential(ledger, { principal, uid, credentialId, expires });
  }
  return epoch === undefined ? {} : { epoch };
}

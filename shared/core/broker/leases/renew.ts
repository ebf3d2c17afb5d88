import { pause } from "../../async/wait.ts";
import { type HeldLease, LEASE_RENEW_MS } from "./lease.ts";

/** Renews the lease, marking its holder as ready, until the lease is lost or the signal aborts. */
export async function renewUntilLost(lease: HeldLease, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      if (!(await lease.renew(true))) return;
    } catch {
      // A broker outage does not end the lease. The next renewal checks the row.
    }
    await pause(LEASE_RENEW_MS, signal);
  }
}

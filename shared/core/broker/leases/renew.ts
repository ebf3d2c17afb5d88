import { repeat } from "../../async/retry.ts";
import { alignedDelay } from "../../async/wait.ts";
import { type HeldLease, LEASE_RENEW_MS } from "./lease.ts";

/** Renews the lease, marking its holder as ready, until the lease is lost or the signal aborts. */
export async function renewUntilLost(lease: HeldLease, signal: AbortSignal): Promise<void> {
  // A broker outage does not end the lease. The next renewal checks the row.
  await repeat(
    { delay: () => alignedDelay(LEASE_RENEW_MS), signal, onError: () => undefined },
    async () => (await lease.renew(true)) || "done",
  );
}

/** Checks that every member group has a fan-out writer. */
import { retry } from "../../../shared/core/async/retry.ts";
import { LEASE_TTL_MS, groupLease, readLease } from "../../../shared/core/broker/leases/lease.ts";
import { type Finding, GROUP_CHECK } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { readCurrentSettings } from "../messaging/groups.ts";
import { error, warning } from "./finding.ts";
import { MAX_GROUPS } from "../../../shared/core/contract/space-settings.ts";

/** Retries allow for a service that is starting or taking over. */
const RETRY_MS = 400;
const ATTEMPTS = 5;

export async function groups(context: SpaceContext, brokerNow: () => Promise<number>): Promise<Finding[]> {
  // An open space stores no copies for offline members, so it has no writers.
  if (context.settings.auth === "open") return [];
  const { groups: wanted } = await readCurrentSettings(context);
  let unserved = Array.from({ length: wanted }, (_, n) => n);
  await retry({ until: () => unserved.length === 0, attempts: ATTEMPTS, delay: RETRY_MS }, async () => {
    const now = await brokerNow();
    const active = await Promise.all(unserved.map((n) => hasWriter(context, n, now)));
    unserved = unserved.filter((_, at) => active[at] !== true);
  });
  const findings = unserved.map((n) =>
    error(
      GROUP_CHECK,
      `member group ${n} has no writer, so posts are not being copied for its offline members`,
      "start the delivery service, or check its log if it is running; a short gap is normal after cotal groups set",
    ),
  );
  const now = await brokerNow();
  // A writer for a group beyond the configured count means that the delivery service still uses a larger count.
  const surplus = Array.from({ length: MAX_GROUPS - wanted }, (_, n) => wanted + n);
  const active = await Promise.all(surplus.map((n) => hasWriter(context, n, now)));
  return active.includes(true) ? [...findings, regroupPending(wanted)] : findings;
}

function regroupPending(wanted: number): Finding {
  return warning(
    GROUP_CHECK,
    `the delivery service has not yet switched to ${wanted} member groups`,
    "try again in a moment; if this persists, check cotal groups show and the delivery service's log",
  );
}

async function hasWriter({ store, space }: SpaceContext, n: number, brokerNow: number): Promise<boolean> {
  const lease = await readLease(store, groupLease(space, n));
  return lease?.row.ready === true && brokerNow - lease.timeMs < LEASE_TTL_MS;
}

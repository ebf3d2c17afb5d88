/** Checks that every member group has a fan-out writer. */
import { retry } from "../../../shared/core/async/retry.ts";
import { LEASE_TTL_MS, groupLease, readLease } from "../../../shared/core/broker/leases/lease.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { MAX_GROUPS } from "../../../shared/core/contract/space-settings.ts";
import { parseSettings } from "../../../shared/daemon/space-settings.ts";
import { SPACE_KEY } from "../../../shared/messaging/contract/channel-config.ts";
import { type Finding, GROUP_CHECK } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { error, warning } from "../finding.ts";

/** Retries allow for a service that is starting or taking over. */
const RETRY_MS = 400;
const ATTEMPTS = 5;
/**
 * How long the delivery service may take to switch to a new number of groups. It reads the setting every 5 seconds, and
 * copies posts with the old number until then. The number also changes without an operator, after an instance is added.
 */
const SWITCH_MS = 15_000;

/**
 * The number in force is stored beside members' messages, which the provisioner may not read. So until a switch is
 * overdue, it cannot tell a new group from one that has lost its writer, and it gives a warning for both.
 */
export async function groups(context: SpaceContext, brokerNow: () => number, switchMs = SWITCH_MS): Promise<Finding[]> {
  // An open space stores no copies for offline members, so it has no writers.
  if (context.settings.auth === "open") return [];
  const stored = await bucketOf(context, "channels").get(SPACE_KEY);
  const { groups: wanted } = parseSettings(stored?.value);
  const maySwitch = stored !== undefined && Math.max(0, brokerNow() - stored.timeMs) < switchMs;
  const unserved = await groupsWithoutWriter(context, wanted, brokerNow);
  // Group 0 exists with every number of groups.
  const mayBeNew = unserved.filter((n) => maySwitch && n > 0);
  const findings = unserved.filter((n) => !mayBeNew.includes(n)).map(noWriter);
  // A writer for a group beyond the configured count means that the delivery service still uses a larger count.
  const surplus = Array.from({ length: MAX_GROUPS - wanted }, (_, n) => wanted + n);
  const active = await Promise.all(surplus.map((n) => hasWriter(context, n, brokerNow())));
  return mayBeNew.length > 0 || active.includes(true) ? [...findings, regroupPending(wanted)] : findings;
}

async function groupsWithoutWriter(context: SpaceContext, count: number, brokerNow: () => number): Promise<number[]> {
  let unserved = Array.from({ length: count }, (_, n) => n);
  await retry({ until: () => unserved.length === 0, attempts: ATTEMPTS, delay: RETRY_MS }, async () => {
    const active = await Promise.all(unserved.map((n) => hasWriter(context, n, brokerNow())));
    unserved = unserved.filter((_, at) => active[at] !== true);
  });
  return unserved;
}

function noWriter(n: number): Finding {
  return error(
    GROUP_CHECK,
    `member group ${n} has no writer, so posts are not being copied for its offline members`,
    "start the delivery service, or check its log if it is running; a short gap is normal after cotal groups set",
  );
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

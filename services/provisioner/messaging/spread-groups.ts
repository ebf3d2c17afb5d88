/**
 * Keeps the member groups spread over the delivery service's processes.
 *
 * Invariants
 * 1. It changes the same setting as `cotal groups set`, so processes of different versions agree on the number.
 * 2. It never replaces an operator's number: `groups-set` rewrites both rows that are written here by compare-and-set.
 * 3. Each pass starts from the stored rows, so any provisioner continues after another has crashed.
 * 4. It acts only once the same processes have been listed for the length of a lease. A process that crashed and its
 *    replacement therefore do not count as two.
 */
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { alignedDelay } from "../../../shared/core/async/wait.ts";
import { LEASE_TTL_MS, listHeld } from "../../../shared/core/broker/leases/lease.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { SpaceSettings } from "../../../shared/core/contract/space-settings.ts";
import { parseHolder } from "../../../shared/daemon/lease-holder.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { MAX_DAEMON_INSTANCES } from "../../../shared/endpoints/contract/wire/instances.ts";
import { AUTOMATIC_GROUPS_KEY, SPACE_KEY } from "../../../shared/messaging/contract/channel-config.ts";
import { ASSIGNMENT_KEY, readAssignment, readGroupMode } from "../../../shared/messaging/server/group-assignment.ts";
import type { SpaceContext } from "../context.ts";
import { type MemberLoad, nextAssignment } from "./assign-groups.ts";
import { trackMemberLoads } from "./member-loads.ts";

type Deps = Pick<SpaceContext, "space" | "store" | "names" | "writer">;

const POLL_MS = pollInterval(2500);
/** While there is one process, and so nothing to spread. */
const SLOW_POLL_MS = pollInterval(5000);
/** Groups are removed only after this long without a change, so that a restart or a failover removes none. */
const SHRINK_AFTER_MS = pollInterval(300_000);
const FIX_ADVICE = "to choose the number yourself, run cotal groups set N";

export function spreadGroups(scope: SpaceScope, deps: Deps): void {
  const readMembers = trackMemberLoads(deps);
  let listed = { names: "", count: 0, since: 0 };
  let hasWarned = false;
  const onError = (err: unknown): void => {
    if (!hasWarned) scope.log.warn("Cannot spread the member groups; retrying", { err });
    hasWarned = true;
  };
  const delay = (): number => alignedDelay(listed.count === 1 ? SLOW_POLL_MS : POLL_MS);
  void repeat({ delay, signal: stopSignal(scope), onError }, async () => {
    const processes = await deliveryProcesses(deps);
    if (processes.join() !== listed.names)
      listed = { names: processes.join(), count: processes.length, since: performance.now() };
    if (processes.length === 0 || performance.now() - listed.since < LEASE_TTL_MS) return;
    const members = processes.length > 1 ? await readMembers() : [];
    const groups = await unlessConflict(reassign(deps, processes, members));
    if (groups !== undefined)
      scope.log.info("Assigned the member groups", { groups, processes: processes.length, next: FIX_ADVICE });
    hasWarned = false;
  });
}

/** Newest first, because a starting process takes over a space's only group. */
async function deliveryProcesses({ store, space }: Deps): Promise<string[]> {
  const leases = await listHeld(store, { space, service: "delivery", duty: "instance" }, MAX_DAEMON_INSTANCES);
  return leases.toSorted((a, b) => b.epoch - a.epoch).map(({ row }) => parseHolder(row.holder).process);
}

/** Returns the number of groups, if it stored a new assignment. Throws `conflict` if someone else changed a row. */
async function reassign(deps: Deps, processes: string[], members: MemberLoad[]): Promise<number | undefined> {
  const [channels, leases] = [bucketOf(deps, "channels"), bucketOf(deps, "leases")];
  const settings = await channels.require(SPACE_KEY, SpaceSettings);
  const { groups } = settings.value;
  if (groups === 1 && processes.length === 1) return undefined;
  const [mode, stored, { atMs }] = await Promise.all([
    readGroupMode(deps, groups),
    readAssignment(deps),
    streamState(deps.store, leases.stream),
  ]);
  const isSettled = stored?.value.processes.join() === processes.join() && atMs - stored.timeMs > SHRINK_AFTER_MS;
  const direction = isSettled ? "up-or-down" : "up";
  const mayChange = mode.isFixed ? "no" : direction;
  const next = nextAssignment({ processes, members, groups, mayChange, current: stored?.value });
  if (next === undefined) return undefined;
  await leases.put(ASSIGNMENT_KEY, next, { ifRevision: stored?.revision });
  const wanted = next.writers.length;
  if (wanted !== groups) {
    // Rewriting the settings first fences another provisioner, whose number would be missing from the list below.
    const revision = await channels.put(SPACE_KEY, settings.value, { ifRevision: settings.revision });
    await channels.put(AUTOMATIC_GROUPS_KEY, [groups, wanted], { ifRevision: mode.revision });
    await channels.put(SPACE_KEY, { ...settings.value, groups: wanted }, { ifRevision: revision });
  }
  return wanted;
}

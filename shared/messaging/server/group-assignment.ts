/**
 * The rows with which the provisioner spreads member groups over the delivery service's processes.
 *
 * Invariant: the assignment is only a preference. Any process takes a group whose lease is free or has expired, so a
 * missing or outdated assignment never stops fan-out.
 */
import { z } from "zod";
import { type BucketContext, type TimedRow, bucketOf } from "../../core/broker/storage/bucket.ts";
import { leaseKey } from "../../core/contract/names.ts";
import { groupCount } from "../../core/contract/space-settings.ts";
import { AUTOMATIC_GROUPS_KEY } from "../contract/channel-config.ts";

export const ASSIGNMENT_KEY = leaseKey("delivery", "assignment");

/** A process is named `uid.epoch`, which is how the `holder` of each of its leases begins. */
export const GroupAssignment = z.object({
  processes: z.array(z.string()),
  /** The process that should write each group. */
  writers: z.array(z.string()),
});
export type GroupAssignment = z.infer<typeof GroupAssignment>;

export function readAssignment(context: BucketContext): Promise<TimedRow<GroupAssignment> | undefined> {
  return bucketOf(context, "leases").readIfValid(ASSIGNMENT_KEY, GroupAssignment);
}

/**
 * The values of the setting `groups` that Cotal chose itself: the previous one and the next. Any other value is an
 * operator's. The settings have a fixed schema, so this is a row of its own.
 */
const AutomaticCounts = z.array(groupCount);

/** Whether an operator chose `groups`, which is the current setting, and the revision of the row that says so. */
export async function readGroupMode(
  context: BucketContext,
  groups: number,
): Promise<{ readonly isFixed: boolean; readonly revision: number | undefined }> {
  const row = await bucketOf(context, "channels").read(AUTOMATIC_GROUPS_KEY, AutomaticCounts);
  // A new space has one group.
  const automatic = row?.value ?? [1];
  return { isFixed: !automatic.includes(groups), revision: row?.revision };
}

/**
 * The stored state of fan-out (§7). A `MemberRow` says which posts a member gets copies of. A `MarkerRow` says how far
 * copying has got for one member group, so that another process can resume there.
 *
 * Invariants
 * 1. A member row links one lifecycle to one channel or family. It covers the sequences of CHAT, the stream of
 *    posts, above `join` and up to and including `leave`.
 * 2. The process that runs the group's fan-out turns `joining` into `joined`, which starts the membership, and
 *    `leaving` into `left`, which sets `leave`.
 * 3. A marker is written in the same atomic batch as the copies it accounts for.
 * 4. A marker records the total number of groups, so a process that assumes another number detects the mismatch.
 */
import { z } from "zod";
import { canonicalDigest, digestHex } from "../core/contract/canonical.ts";
import { isChannel, isFamily } from "../core/contract/channels.ts";
import { LIFECYCLE_UID } from "../core/contract/grammar.ts";
import { type Principal, parseDotForm } from "../core/contract/principals.ts";
import { groupCount } from "../core/contract/space-settings.ts";

const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

/** A membership covers a concrete channel or a family (§7). `*` and a bare `>` are not allowed. */
export const isMembershipPattern = (text: string): boolean => isChannel(text) || isFamily(text);

const base = { v: z.literal(1), pattern: z.string().refine(isMembershipPattern), join: count };

export const MemberRow = z.union([
  z.strictObject({ ...base, state: z.enum(["joining", "joined", "leaving"]) }),
  z.strictObject({ ...base, state: z.literal("left"), leave: count }),
]);
export type MemberRow = z.infer<typeof MemberRow>;

export const MarkerRow = z.strictObject({
  v: z.literal(1),
  /** All CHAT posts up to this sequence have been copied for this group. */
  sequence: count,
  /** Partial progress on the next post: copied for members up to the key `after`, in key order. */
  part: z.strictObject({ sequence: count, after: z.string() }).optional(),
  /** Copies that members may no longer read have been deleted for ACL changes up to this bucket sequence. */
  acl: count,
  /** Backfill progress of joining members, as pairs of membership row revision and last copied CHAT sequence. */
  joins: z.array(z.tuple([count, count])).optional(),
  /** The total number of groups. */
  of: groupCount,
  /**
   * `sealed`: writing has stopped while the group count changes. `retired`: the group no longer exists. Absent in
   * normal operation.
   */
  state: z.enum(["sealed", "retired"]).optional(),
  /** The instance that wrote the marker, for diagnostics. */
  by: z.string(),
});
export type MarkerRow = z.infer<typeof MarkerRow>;

/** A member's lifecycle. `key` is `owner.actor.uid`, which is also its key in the ACL bucket. */
export type Lifecycle = { readonly key: string; readonly principal: Principal; readonly uid: string };

/** Reads `owner.actor.uid`; `undefined` for anything else. */
export function parseLifecycle(key: string): Lifecycle | undefined {
  const lastDot = key.lastIndexOf(".");
  const principal = parseDotForm(key.slice(0, Math.max(0, lastDot)));
  const uid = key.slice(lastDot + 1);
  return principal === undefined || !LIFECYCLE_UID.test(uid) ? undefined : { key, principal, uid };
}

/** Extracts the lifecycle from a membership key, `owner.actor.uid.<pattern digest>`. */
export function memberOf(rowKey: string): Lifecycle | undefined {
  return parseLifecycle(rowKey.slice(0, Math.max(0, rowKey.lastIndexOf("."))));
}

/** Assigns a lifecycle to a member group by hash. */
export function groupOf(lifecycle: string, groups: number): number {
  return groups === 1 ? 0 : memberHash(lifecycle) % groups;
}

export function memberHash(lifecycle: string): number {
  return Number.parseInt(digestHex(canonicalDigest(lifecycle)).slice(0, 8), 16);
}

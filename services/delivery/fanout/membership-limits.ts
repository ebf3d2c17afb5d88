/**
 * Limits on channel memberships. A fan-out writer keeps all of its member group's rows in memory, including ended ones,
 * so unbounded growth would crash every process that took over the group.
 */
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { MembershipUsage } from "./membership-index.ts";

/** Total name length is limited as well as rows, because one channel name can have 4,096 characters. */
export const LIFECYCLE_MEMBERSHIP_LIMIT: MembershipUsage = { rows: 4096, characters: 262_144 };
/** For all of one owner's actors in one member group. About 60 MiB of memory. */
export const OWNER_MEMBERSHIP_LIMIT: MembershipUsage = { rows: 65_536, characters: 8_388_608 };

/** Returns an error if adding this pattern would put the lifecycle (`own`) or its owner (`owners`) over a limit. */
export function checkMembershipLimits(
  { own, owners }: { readonly own: MembershipUsage; readonly owners: MembershipUsage },
  pattern: string,
): CotalError | undefined {
  if (!fits(own, pattern, LIFECYCLE_MEMBERSHIP_LIMIT)) {
    return limitError(
      `a lifecycle can have at most ${LIFECYCLE_MEMBERSHIP_LIMIT.rows} memberships, totalling ${LIFECYCLE_MEMBERSHIP_LIMIT.characters} characters`,
      "join a channel family, such as team.>, instead of each channel",
    );
  }
  if (fits(owners, pattern, OWNER_MEMBERSHIP_LIMIT)) return undefined;
  return limitError(
    `one owner can have at most ${OWNER_MEMBERSHIP_LIMIT.rows} memberships in a member group`,
    "join channel families instead of single channels, or ask the operator to add groups with cotal groups set",
  );
}

const fits = ({ rows, characters }: MembershipUsage, pattern: string, limit: MembershipUsage): boolean =>
  rows < limit.rows && characters + pattern.length <= limit.characters;

function limitError(message: string, next: string): CotalError {
  return notExecuted(ErrorCode.ResourceExhausted, message, next);
}

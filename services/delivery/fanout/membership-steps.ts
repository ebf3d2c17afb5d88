/**
 * Decides whether a join or leave starts now, is already done, is rejected or must wait (§7).
 *
 * Decisions use the fan-out writer's in-memory cache. If its membership row is stale, the compare-and-set fails.
 */
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isConcrete } from "../../../shared/core/contract/channels.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { Membership } from "../../../shared/messaging/contract/delivery-shapes.ts";
import type { Member } from "./membership-index.ts";
import type { RowWriter } from "./member-store.ts";
import { MAX_BEHIND } from "./backfill-budget.ts";
import { checkMembershipLimits } from "./membership-limits.ts";
import type { Change, Requests } from "./requests.ts";
import type { MemberCache } from "./member-cache.ts";

export type MembershipStepDeps = {
  readonly memberCache: MemberCache;
  readonly rows: RowWriter;
  readonly requests: Requests;
  /** The last CHAT sequence that has been copied. */
  readonly position: () => number;
};

export type Step =
  | { readonly kind: "begin"; readonly run: () => Promise<unknown> }
  | { readonly kind: "done"; readonly membership: Membership | undefined }
  | { readonly kind: "refuse"; readonly error: CotalError }
  | { readonly kind: "later" };

/**
 * The membership covers posts after the CHAT sequence `change.cursor`. `lastSeq` is that stream's last sequence, and
 * `key` is the key of the membership row.
 */
export function joinStep(
  { memberCache, rows, position, requests }: MembershipStepDeps,
  change: Change & { readonly kind: "join" },
  lastSeq: number,
  key: string,
): Step {
  const { lifecycle, pattern, cursor } = change;
  if (!memberCache.mayJoin(lifecycle.key, pattern))
    return { kind: "refuse", error: joinDeniedError(memberCache, change) };
  if (isConcrete(pattern) && memberCache.classOf(pattern) !== "durable")
    return { kind: "refuse", error: liveChannelError(pattern) };
  const member = memberCache.memberships.get(key);
  const state = member?.row.state;
  if (member !== undefined && state === "joined") return { kind: "done", membership: membershipOf(member) };
  if (state === "joining" || state === "leaving") return { kind: "later" };
  if (cursor > lastSeq) {
    return { kind: "refuse", error: badRequest("the cursor is beyond the frontier", "read the frontier again") };
  }
  const previousLeaveSeq = member?.row.state === "left" ? member.row.leave : 0;
  // Rejoining overwrites the row, so wait until the posts from before the leave have been copied.
  if (previousLeaveSeq > position()) return { kind: "later" };
  const join = Math.max(cursor, previousLeaveSeq);
  if (join < position() - MAX_BEHIND) return { kind: "refuse", error: cursorTooOldError() };
  const limitError =
    member === undefined ? checkMembershipLimits(memberCache.memberships.usage(lifecycle), pattern) : undefined;
  if (limitError !== undefined) return { kind: "refuse", error: limitError };
  if (!requests.backfillBudget.take(lifecycle, position() - join))
    return { kind: "refuse", error: backfillLimitError() };
  const row = { v: 1, pattern, state: "joining", join } as const;
  return { kind: "begin", run: () => (member === undefined ? rows.create(lifecycle, row) : rows.put(member, row)) };
}

export function leaveStep({ memberCache, rows }: MembershipStepDeps, { pattern }: Change, key: string): Step {
  const member = memberCache.memberships.get(key);
  if (member === undefined) return { kind: "done", membership: undefined };
  const { state, join } = member.row;
  if (state === "left") return { kind: "done", membership: membershipOf(member) };
  if (state !== "joined") return { kind: "later" };
  return { kind: "begin", run: () => rows.put(member, { v: 1, pattern, state: "leaving", join }) };
}

export function membershipOf({ row }: Pick<Member, "row">): Membership {
  const { pattern: channel, state, join } = row;
  return row.state === "left" ? { channel, state, join, leave: row.leave } : { channel, state, join };
}

export function joinDeniedError(memberCache: MemberCache, { lifecycle, pattern }: Change): CotalError {
  const list = memberCache.list(lifecycle.key);
  if (list !== undefined && !list.durables) {
    return new CotalError(ErrorCode.FailedPrecondition, "this credential has no inbox for durable copies", {
      outcome: Outcome.NotExecuted,
      next: "use an agent's credential",
    });
  }
  return notExecuted(
    ErrorCode.PermissionDenied,
    `#${keepStart(pattern, 200)} is outside this credential's read list`,
    "ask the operator for read access; a family must fit within one entry of the read list",
  );
}

function liveChannelError(pattern: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `#${keepStart(pattern, 200)} is a live channel`, {
    outcome: Outcome.NotExecuted,
    next: "join it live, or ask the operator to make it durable with cotal channel set",
  });
}

function cursorTooOldError(): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `the cursor is more than ${MAX_BEHIND} messages behind`, {
    outcome: Outcome.NotExecuted,
    next: "join with the current frontier, and read earlier messages from history",
  });
}

function backfillLimitError(): CotalError {
  return new CotalError(ErrorCode.ResourceExhausted, "this member or its owner has exceeded the backfill rate limit", {
    outcome: Outcome.NotExecuted,
    next: "join with the current frontier, and read earlier messages from history",
  });
}

/**
 * Applies joins and leaves inside a member group's fan-out loop, which orders them relative to posts (§7).
 *
 * A change takes three writes: the membership row becomes `joining` or `leaving`, `commit` stores the group's fan-out
 * position (its marker) with copies of any posts that a new member missed, and the row becomes `joined` or `left`.
 *
 * Invariants
 * 1. The current fan-out writer finishes every unfinished change before its next batch. A superseded writer fails at
 *    the second write, so it never reports success.
 * 2. The marker records backfill progress, so a crash causes no duplicates.
 */
import { unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { Member } from "./membership-index.ts";
import { type BackfillDeps, backfillJoins } from "./backfill.ts";
import { type MembershipStepDeps, joinStep, leaveStep, joinDeniedError, membershipOf } from "./membership-steps.ts";
import type { Request } from "./requests.ts";
import type { MemberCache } from "./member-cache.ts";

/** Maximum changes started per round (one call of `changeMemberships`), which bounds the marker's size. */
const MAX_ROUND = 256;

export type MembershipDeps = MembershipStepDeps & BackfillDeps;

export function hasChanges({ memberCache, requests }: Pick<MembershipDeps, "memberCache" | "requests">): boolean {
  return requests.waiting().length > 0 || memberCache.memberships.unfinished().length > 0;
}

/** Starts requested changes and completes all unfinished ones. Returns false if there were none. */
export async function changeMemberships(deps: MembershipDeps): Promise<boolean> {
  const { nc, space, memberCache, batching, position, requests } = deps;
  const pending = requests.waiting();
  const { lastSeq } = await streamState(nc, spaceNames(space).chat);
  const started = await begin(deps, lastSeq, pending);
  const unfinished = memberCache.memberships.unfinished();
  if (unfinished.length === 0) return false;
  const joins = await backfillJoins(deps, unfinished);
  await deps.commit(joins);
  // The commit succeeded, so no other writer has taken over. A leaving member still gets every post stored so far.
  const leaveSeq = unfinished.some(({ row }) => row.state === "leaving")
    ? Math.max(position(), (await streamState(nc, spaceNames(space).chat)).lastSeq)
    : position();
  await Promise.all(
    unfinished.map(async (member) => {
      const done = await finish(deps, member, leaveSeq);
      for (const request of started.get(member.key) ?? []) respond(request, memberCache, done);
    }),
  );
  if (batching.size() > 0) throw new TypeError("backfill copies were not committed");
  return true;
}

function respond(request: Request, memberCache: MemberCache, member: Member): void {
  const { change } = request;
  if (change.kind === "join" && member.row.state === "left")
    return request.refuse(joinDeniedError(memberCache, change));
  request.done(membershipOf(member));
}

/** The third write. If the member lost read access while joining, it leaves at its join sequence and gets no posts. */
function finish({ rows, memberCache }: MembershipDeps, member: Member, leaveSeq: number): Promise<Member> {
  const { pattern, join, state } = member.row;
  if (state === "joining" && memberCache.mayJoin(member.lifecycle.key, pattern)) {
    return rows.put(member, { v: 1, pattern, state: "joined", join });
  }
  const leave = state === "joining" ? join : Math.max(join, leaveSeq);
  return rows.put(member, { v: 1, pattern, state: "left", join, leave });
}

/** Makes the first write of each change that can start, and answers requests that need no write. */
async function begin(
  deps: MembershipDeps,
  lastSeq: number,
  pending: readonly Request[],
): Promise<Map<string, Request[]>> {
  const started = new Map<string, Request[]>();
  const steps: Promise<unknown>[] = [];
  for (const request of pending) {
    if (steps.length >= MAX_ROUND) break;
    const { change } = request;
    const key = ledgerKey.member(change.lifecycle.principal, change.lifecycle.uid, change.pattern);
    const earlierRequests = started.get(key);
    if (earlierRequests !== undefined) {
      // Identical requests are merged. An opposite one waits for the next round.
      if (earlierRequests[0]?.change.kind === change.kind) earlierRequests.push(request);
      continue;
    }
    const step = change.kind === "join" ? joinStep(deps, change, lastSeq, key) : leaveStep(deps, change, key);
    if (step.kind === "begin") {
      started.set(key, [request]);
      // After a conflict, the next round decides again.
      steps.push(unlessConflict(step.run()));
    } else if (step.kind === "done") request.done(step.membership);
    else if (step.kind === "refuse") request.refuse(step.error);
  }
  await Promise.all(steps);
  return started;
}

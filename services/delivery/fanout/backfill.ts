/**
 * Backfills new members (§7). A join asks for every post after a given CHAT sequence, but fan-out may have moved beyond
 * that sequence by the time it handles the join. This copies the posts in between.
 *
 * Posts that the member already gets through another membership are skipped. Progress is stored in the group's marker,
 * atomically with the copies, so a crash causes no duplicates.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type StoredEntry, directPage, leaderNext } from "../../../shared/core/broker/storage/reads.ts";
import { CopyKind } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { CopyBatcher } from "./batching.ts";
import { copyHeaders, readPost, targetOf } from "./copies.ts";
import { type Member, wasMemberAt } from "./membership-index.ts";
import type { MemberCache } from "./member-cache.ts";

const PAGE = 500;

export type BackfillDeps = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly memberCache: MemberCache;
  readonly batching: CopyBatcher;
  /** Reads the per-member copy limit, for each copy's header. */
  readonly stamp: () => Promise<string>;
  /** The last CHAT sequence that has been copied. */
  readonly position: () => number;
  /** Stores the queued copies and the marker. Each join is `[membership row revision, last CHAT sequence copied]`. */
  readonly commit: (joins: readonly [number, number][]) => Promise<void>;
};

/**
 * Backfills the `joining` memberships in `unfinished`, committing each batch of copies as it fills. Returns the
 * progress of every join, which the caller must pass to `commit` to store the last batch.
 */
export async function backfillJoins(deps: BackfillDeps, unfinished: readonly Member[]): Promise<[number, number][]> {
  const { memberCache, batching } = deps;
  // `batching.row()` is the group's marker.
  const copiedUpTo = new Map(batching.row().joins ?? []);
  const joining = unfinished.filter(({ row }) => row.state === "joining");
  // Resume started joins first, so that later joins skip the posts that those have copied.
  joining.sort((a, b) => Number(copiedUpTo.has(b.revision)) - Number(copiedUpTo.has(a.revision)));
  const joins: [number, number][] = [];
  // This call's finished joins, by lifecycle. `memberCache` still has them as `joining`, which `wasMemberAt` does not count.
  const backfilled = new Map<string, Member[]>();
  for (const member of joining) {
    const { lifecycle, row, revision } = member;
    const otherMemberships = [...memberCache.memberships.of(lifecycle.key), ...(backfilled.get(lifecycle.key) ?? [])];
    if (memberCache.mayJoin(lifecycle.key, row.pattern)) {
      await backfillMember(deps, member, copiedUpTo.get(revision) ?? row.join, otherMemberships, joins);
    }
    joins.push([revision, deps.position()]);
    const asJoined: Member = { ...member, row: { v: 1, pattern: row.pattern, state: "joined", join: row.join } };
    backfilled.set(lifecycle.key, [...(backfilled.get(lifecycle.key) ?? []), asJoined]);
  }
  return joins;
}

async function backfillMember(
  deps: BackfillDeps,
  member: Member,
  from: number,
  otherMemberships: readonly Member[],
  joins: readonly [number, number][],
): Promise<void> {
  const { space, memberCache, batching, position, stamp: readCopyLimit, commit } = deps;
  const { subject } = targetOf(space, member.lifecycle.key);
  for await (const entry of postsBetween(deps, member.row.pattern, from, position())) {
    const post = readPost(deps.nc, entry);
    if (post === undefined || memberCache.classOf(post.channel) !== "durable") continue;
    if (!memberCache.reads(member.lifecycle.key, post.channel)) continue;
    if (otherMemberships.some((other) => coversChannel(other, post.channel) && wasMemberAt(other, entry.seq))) continue;
    batching.add({ subject, data: entry.data, headers: copyHeaders(post, CopyKind.Durable, await readCopyLimit()) });
    if (batching.isFull()) await commit([...joins, [member.revision, entry.seq]]);
  }
}

function coversChannel({ row: { pattern } }: Member, channel: string): boolean {
  return pattern === channel || (pattern.endsWith(".>") && channel.startsWith(pattern.slice(0, -1)));
}

/** Yields matching posts in (`from`, `upTo`]. A leader read confirms the end, because replicas may lag. */
async function* postsBetween(
  { nc, space }: BackfillDeps,
  pattern: string,
  from: number,
  upTo: number,
): AsyncGenerator<StoredEntry> {
  const { chat } = spaceNames(space);
  const filter = spaceSubjects(space).chatRead(pattern);
  for (let fromSeq = from + 1; fromSeq <= upTo;) {
    const page = await directPage(nc, chat, { filter, fromSeq, upToSeq: upTo, batch: PAGE });
    let last = page.messages.at(-1);
    yield* page.messages;
    if (last === undefined) {
      last = await leaderNext(nc, chat, filter, fromSeq);
      if (last === undefined || last.seq > upTo) return;
      yield last;
    }
    fromSeq = last.seq + 1;
  }
}

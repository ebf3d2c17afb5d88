/**
 * Removes the copies and ends the memberships that a read list no longer covers (§7, §8).
 *
 * Sweeping is idempotent. The group's progress marker records only completed sweeps, so an interrupted one is repeated.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { leaderLastSeq } from "../../../shared/core/broker/storage/leader.ts";
import { entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { ApiCode, apiNumber } from "../../../shared/core/broker/errors.ts";
import type { Writer } from "../../../shared/core/broker/storage/write.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { parseSubject } from "../../../shared/core/contract/subjects.ts";
import { targetOf } from "./copies.ts";
import type { RowWriter } from "./member-store.ts";
import type { MemberCache } from "./member-cache.ts";
import { purgeCopies } from "./trim.ts";

export type CopySweepDeps = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly writer: Writer;
  readonly memberCache: MemberCache;
  readonly rows: RowWriter;
  readonly onSwept: (copies: number) => void;
};

/**
 * Sweeps each lifecycle in `memberCache.toSweep`. A membership that is no longer allowed ends at `position`, the sequence of
 * the last post that has been copied, but never before its join.
 */
export async function sweep(deps: CopySweepDeps, position: number): Promise<void> {
  const { memberCache, rows } = deps;
  for (const lifecycle of memberCache.toSweep) {
    await sweepCopies(deps, lifecycle);
    for (const member of memberCache.memberships.of(lifecycle)) {
      if (member.row.state === "left" || memberCache.mayJoin(lifecycle, member.row.pattern)) continue;
      const { pattern, join } = member.row;
      await rows.put(member, { v: 1, pattern, state: "left", join, leave: Math.max(join, position) });
    }
    memberCache.swept(lifecycle);
  }
}

async function sweepCopies(
  { nc, space, writer, memberCache, onSwept }: CopySweepDeps,
  lifecycle: string,
): Promise<void> {
  const { dlv: copyStream } = spaceNames(space);
  const { subject } = targetOf(space, lifecycle);
  // A retired member's backlog can be too large to delete one by one, because no post is copied meanwhile.
  const lastSeq = memberCache.list(lifecycle) === undefined ? await leaderLastSeq(nc, copyStream, subject) : 0;
  let removed = lastSeq === 0 ? 0 : await writer.effect(() => purgeCopies(nc, space, subject, { seq: lastSeq + 1 }));
  for await (const entry of entriesAfter(nc, { stream: copyStream, filter: subject, after: 0 })) {
    const source = parseSubject(entry.headers?.get(Header.SourceSubject) ?? "");
    if (source !== undefined && memberCache.reads(lifecycle, source.rest)) continue;
    await writer.effect(() => remove(nc, copyStream, entry.seq));
    removed += 1;
  }
  if (removed > 0) onSwept(removed);
}

async function remove(nc: NatsConnection, stream: string, seq: number): Promise<void> {
  try {
    await apiRequest(nc, jsApi.messageDelete(stream), "delete a copy", { seq, no_erase: true });
  } catch (error) {
    // The stream's limit may have removed it already.
    const number = apiNumber(error);
    if (number !== ApiCode.NoMessageFound && number !== ApiCode.SequenceNotFound) throw error;
  }
}

/** Counts each member's channel memberships, as an estimate of the fan-out that it causes. */
import { type FollowedRow, follow } from "../../../shared/core/broker/storage/follow.ts";
import { MemberRow, memberHash, memberOf } from "../../../shared/messaging/rows.ts";
import type { SpaceContext } from "../context.ts";
import type { MemberLoad } from "./assign-groups.ts";

/** The returned function reads only the rows that have changed since its previous call. */
export function trackMemberLoads({ store, names }: Pick<SpaceContext, "store" | "names">): () => Promise<MemberLoad[]> {
  const members = new Map<string, { readonly hash: number; readonly rows: Set<string> }>();
  const onRow = ({ key, value }: FollowedRow): void => {
    const lifecycle = memberOf(key)?.key;
    if (lifecycle === undefined) return;
    const member = members.get(lifecycle) ?? { hash: memberHash(lifecycle), rows: new Set() };
    if (MemberRow.safeParse(value).data?.state === "joined") member.rows.add(key);
    else member.rows.delete(key);
    if (member.rows.size > 0) members.set(lifecycle, member);
    else members.delete(lifecycle);
  };
  const follower = follow(store, names.bucket.members, onRow, () => members.clear());
  return async () => {
    await follower.refresh();
    return [...members.values()].map(({ hash, rows }) => ({ hash, memberships: rows.size }));
  };
}

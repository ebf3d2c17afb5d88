/** Writes membership rows to the bucket and to the fan-out writer's cache, so that it sees them without a refresh. */
import { type Writer, putMessage } from "../../../shared/core/broker/storage/write.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import type { Lifecycle, MemberRow } from "../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { Member } from "./membership-index.ts";
import type { MemberCache } from "./member-cache.ts";

export type RowWriter = {
  readonly create: (lifecycle: Lifecycle, row: MemberRow) => Promise<Member>;
  /** Compare-and-set on the member's revision. Throws `conflict` if the row has changed. */
  readonly put: (member: Member, row: MemberRow) => Promise<Member>;
};

export function createRowWriter(space: string, writer: Writer, memberCache: MemberCache): RowWriter {
  const { members } = spaceNames(space).bucket;
  const write = async (key: string, lifecycle: Lifecycle, row: MemberRow, before?: number): Promise<Member> => {
    const revision = await putMessage(writer, bucketStream(members), kvKey(members, key), encodeJson(row), before);
    const member = { key, revision, lifecycle, row };
    memberCache.memberships.set(member);
    memberCache.changed();
    return member;
  };
  return {
    create: (lifecycle, row) =>
      write(ledgerKey.member(lifecycle.principal, lifecycle.uid, row.pattern), lifecycle, row),
    put: ({ key, revision, lifecycle }, row) => write(key, lifecycle, row, revision),
  };
}

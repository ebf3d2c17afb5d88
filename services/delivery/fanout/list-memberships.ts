/** Lists the caller's durable memberships (§7). */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { DurableListAnswer } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { MemberRow } from "../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { membershipOf } from "./membership-steps.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

/** Small enough to fit one reply even with channel names of 4,096 characters. */
const PAGE = 48;

export async function listMemberships(
  nc: NatsConnection,
  space: string,
  { principal, uid }: Caller,
  cursor: number | undefined,
): Promise<DurableListAnswer> {
  const page = await bucketOf({ store: nc, space }, "members").page({
    // A membership's key is its lifecycle's ACL key followed by a digest of the channel.
    filter: `${ledgerKey.acl(principal, uid)}.*`,
    limit: PAGE,
    via: "leader",
    cursor,
  });
  const memberships = page.rows.flatMap(({ data }) => {
    const row = MemberRow.safeParse(parseJson(data)).data;
    return row === undefined ? [] : [membershipOf({ row })];
  });
  return page.cursor === undefined ? { memberships } : { memberships, cursor: page.cursor };
}

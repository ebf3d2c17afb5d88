/**
 * For the `members` command: lists the actors that a mention in a channel would reach (§4).
 *
 * These are all actors with an inbox and permission to read the channel, online or not. The result comes from the
 * current read lists, not from the membership feed.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { overlap } from "../../../shared/core/contract/channels.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import {
  MAX_SHOWN_PATTERNS,
  type MembersArgs,
  type ReachedAnswer,
} from "../../../shared/messaging/contract/delivery-shapes.ts";
import { parseLifecycle } from "../../../shared/messaging/rows.ts";
import { AclRow } from "../../../shared/identity/rows/ledger.ts";
import { listingPage } from "./page.ts";

export async function readMentionRecipients(
  nc: NatsConnection,
  space: string,
  { channel, cursor }: Omit<MembersArgs, "of">,
): Promise<ReachedAnswer> {
  const acl = bucketOf({ store: nc, space }, "acl");
  const { shown, ...rest } = await listingPage(acl, { cursor, via: "leader" }, ({ key, data }) => {
    const lifecycle = parseLifecycle(key);
    const row = AclRow.safeParse(parseJson(data)).data;
    if (row === undefined || lifecycle === undefined) return "unreadable";
    const by = row.allowSubscribe.filter((entry) => overlap(entry, channel)).slice(0, MAX_SHOWN_PATTERNS);
    // `durables` is true if the actor has an inbox.
    return row.durables && by.length > 0 ? { id: dotForm(lifecycle.principal), name: row.name, by } : undefined;
  });
  return { reached: shown, ...rest };
}

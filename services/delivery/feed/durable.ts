/**
 * Tracks durable channel memberships for the membership feed, which `cotal who` displays (§8).
 *
 * A lifecycle without a read list or an inbox gets no copies, so its leftover membership rows are ignored.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { overlap } from "../../../shared/core/contract/channels.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { MemberRow, memberOf, parseLifecycle } from "../../../shared/messaging/rows.ts";
import { AclRow } from "../../../shared/identity/rows/ledger.ts";
import { follow } from "../../../shared/core/broker/storage/follow.ts";

export type DurableView = {
  readonly refresh: () => Promise<void>;
  /** Every active membership: `id` is the member's `owner.actor`, and `pattern` the channel or wildcard it joined. */
  readonly all: () => Iterable<{ readonly id: string; readonly pattern: string }>;
};

type Membership = { readonly id: string; readonly lifecycle: string; readonly pattern: string };

export function followDurable(nc: NatsConnection, space: string): DurableView {
  const { bucket } = spaceNames(space);
  const readLists = new Map<string, readonly string[]>();
  const memberships = new Map<string, Membership>();
  const acl = follow(
    nc,
    bucket.acl,
    ({ key, value }) => {
      if (parseLifecycle(key) === undefined) return;
      const row = AclRow.safeParse(value).data;
      if (row?.durables === true) readLists.set(key, row.allowSubscribe);
      else readLists.delete(key);
    },
    () => readLists.clear(),
  );
  const members = follow(
    nc,
    bucket.members,
    ({ key, value }) => {
      const lifecycle = memberOf(key);
      const row = MemberRow.safeParse(value).data;
      if (lifecycle === undefined || row === undefined || !isMember(row)) memberships.delete(key);
      else memberships.set(key, { id: dotForm(lifecycle.principal), lifecycle: lifecycle.key, pattern: row.pattern });
    },
    () => memberships.clear(),
  );
  return {
    refresh: async () => {
      await Promise.all([acl.refresh(), members.refresh()]);
    },
    *all() {
      for (const { id, lifecycle, pattern } of memberships.values()) {
        if (readLists.get(lifecycle)?.some((entry) => overlap(entry, pattern)) === true) yield { id, pattern };
      }
    },
  };
}

/** A `leaving` actor still counts as a member, because its end position is recorded only at `left`. */
const isMember = ({ state }: MemberRow): boolean => state === "joined" || state === "leaving";

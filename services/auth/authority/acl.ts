/**
 * Builds and narrows ACL rows. An ACL row copies part of an actor's grant for other services to enforce: the channels
 * that the delivery service may read or store for it, and the capabilities that endpoints check.
 *
 * Invariant: when a grant changes, removed channels, capabilities and roles leave the ACL row immediately. Added ones
 * reach it only when the actor next connects and gets a JWT that includes them (`record-connect.ts`).
 */
import { readRow } from "../../../shared/identity/server/store.ts";
import type { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { intersectCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { intersectChannelLists } from "./envelope.ts";
import { type AuthorityDeps, retryLedgerConflicts } from "./dependencies.ts";

/** `credential` is the ID of a ledger credential of the actor's lifecycle. `at` is in epoch milliseconds. */
export function aclOf(row: ActorRow, credential: string, at: number): AclRow {
  return {
    v: 1,
    name: row.name,
    allowSubscribe: row.allowSubscribe,
    ...(row.role === undefined ? {} : { role: row.role }),
    ...capabilitiesField(row.capabilities),
    // The lifecycle has an inbox: durable consumers of direct messages and of copies of posts.
    durables: true,
    credential,
    at,
  };
}

/** Omits an empty list, to match rows written before the field existed. */
const capabilitiesField = (capabilities: string[]): Pick<AclRow, "capabilities"> =>
  capabilities.length === 0 ? {} : { capabilities };

/**
 * Removes the channels, capabilities and role that the grant in `row` lacks. It always writes, so that a connect
 * that read the old grant fails its compare-and-set. Returns the new revision, or `undefined` if there is no ACL.
 */
export async function narrowAcl(
  deps: Pick<AuthorityDeps, "ledger" | "now" | "random">,
  row: ActorRow,
  uid: string,
): Promise<number | undefined> {
  const { ledger } = deps;
  const key = ledgerKey.acl(row, uid);
  return retryLedgerConflicts(deps, async () => {
    const raw = await ledger.read("acl", key);
    // Not created yet, or already removed.
    if (raw.kind !== "value") return undefined;
    const found = await readRow(ledger, "acl", key, AclRow);
    if (found === undefined) return undefined;
    const { capabilities = [], role, ...rest } = found.value;
    const narrowed: AclRow = {
      ...rest,
      allowSubscribe: intersectChannelLists(rest.allowSubscribe, row.allowSubscribe),
      ...(role !== undefined && role === row.role ? { role } : {}),
      ...capabilitiesField(intersectCapabilities(capabilities, row.capabilities)),
      at: deps.now(),
    };
    return ledger.cas("acl", key, narrowed, found.revision);
  });
}

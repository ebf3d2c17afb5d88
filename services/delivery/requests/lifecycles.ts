/** Looks up a request's parties in the ledger. An open space has no ledger, so there everyone exists and has every role. */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { AclRow } from "../../../shared/identity/rows/ledger.ts";
import type { RequestContext } from "./context.ts";

type Lifecycle = { readonly uid: string; readonly role: string | undefined };

const PAGE_ROWS = 256;

/** `address` is `owner.actor`. With `uid`, returns only that lifecycle. */
async function activeLifecycles(context: RequestContext, address: string, uid?: string): Promise<Lifecycle[]> {
  if (uid === undefined) {
    const rows = await bucketOf(context, "acl").list(`${address}.*`, AclRow);
    return rows.map(({ key, value }) => ({ uid: key.slice(address.length + 1), role: value.role }));
  }
  const row = await context.readAcl(`${address}.${uid}`);
  return row === undefined ? [] : [{ uid, role: row.value.role }];
}

/** Without `uid`, any actor of that name counts. */
export async function exists(context: RequestContext, address: string, uid?: string): Promise<boolean> {
  return context.isOpen || (await activeLifecycles(context, address, uid)).length > 0;
}

export async function holdsRole(
  context: RequestContext,
  address: string,
  role: string,
  uid?: string,
): Promise<boolean> {
  return context.isOpen || (await activeLifecycles(context, address, uid)).some((each) => each.role === role);
}

/** Without a ledger, no other holder is known. */
export async function hasOtherHolder(
  context: RequestContext,
  role: string,
  { address, uid }: { readonly address: string; readonly uid: string | undefined },
): Promise<boolean> {
  if (context.isOpen) return false;
  const isSame = (key: string): boolean =>
    uid === undefined ? key.startsWith(`${address}.`) : key === `${address}.${uid}`;
  const page = { filter: "*.*.*", cursor: 1, limit: PAGE_ROWS, via: "leader" } as const;
  for await (const { key, value } of bucketOf(context, "acl").scan(AclRow, page))
    if (value.role === role && !isSame(key)) return true;
  return false;
}

/** Returns undefined unless exactly one actor has the address. */
export async function currentLifecycle(context: RequestContext, address: string): Promise<string | undefined> {
  const active = context.isOpen ? [] : await activeLifecycles(context, address);
  return active.length === 1 ? active[0]?.uid : undefined;
}

/** In an open space, an actor has no lasting lifecycle. */
export const lifecycleOf = ({ isOpen }: RequestContext, { uid }: Caller): string => (isOpen ? "" : uid);

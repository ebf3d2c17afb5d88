/** Looks up a request's parties in the ledger. An open space has no ledger, so there everyone exists and has every role. */
import { shareReads } from "../../../shared/core/async/shared-reads.ts";
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import { AclRow } from "../../../shared/identity/rows/ledger.ts";
import { currentReadLists } from "../../../shared/identity/server/read-lists.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { Lifecycle, RequestContext } from "./context.ts";

/** `address` is `owner.actor`. With `uid`, returns only that lifecycle. */
const activeLifecycles = (context: RequestContext, address: string, uid = "*"): Promise<readonly Lifecycle[]> =>
  context.readLifecycles(`${address}.${uid}`);

const uidOf = (key: string): string => key.slice(key.lastIndexOf(".") + 1);

/** The reader's `pattern` is `owner.actor.uid`, or `owner.actor.*`. */
export function createLifecycleReader(acl: Bucket): RequestContext["readLifecycles"] {
  const list = shareReads(async (pattern) =>
    (await acl.list(pattern, AclRow)).map(({ key, value }) => ({ uid: uidOf(key), role: value.role })),
  );
  return async (pattern) => {
    if (uidOf(pattern) === "*") return list(pattern);
    // Commands that arrive together share this read, because the connection combines its writes.
    const row = await acl.read(pattern, AclRow);
    return row === undefined ? [] : [{ uid: uidOf(pattern), role: row.value.role }];
  };
}

/** Returns a context for one command, which looks up each party once. So every lookup starts after the command arrived. */
export function withOwnLookups(context: RequestContext): RequestContext {
  const results = new Map<string, Promise<readonly Lifecycle[]>>();
  const readOnce = (pattern: string): Promise<readonly Lifecycle[]> => {
    const result = results.get(pattern) ?? context.readLifecycles(pattern);
    results.set(pattern, result);
    return result;
  };
  return { ...context, readLifecycles: readOnce };
}

/** Without `uid`, any actor of that name counts. */
export async function exists(context: RequestContext, address: string, uid?: string): Promise<boolean> {
  return context.isOpen || (await activeLifecycles(context, address, uid)).length > 0;
}

/** The workflow host takes some seconds to notice that a run's starter has been revoked, so the starter counts too. */
export async function senderExists(
  context: RequestContext,
  { sender, caller }: Pick<RequestRow, "sender" | "caller">,
): Promise<boolean> {
  const parties = caller === undefined ? [sender] : [sender, caller];
  const existing = await Promise.all(parties.map((party) => exists(context, dotForm(party), party.uid)));
  return !existing.includes(false);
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
  const lists = await currentReadLists(context.store, context.space);
  return lists.some(({ key, row }) => row.role === role && !isSame(key));
}

/** Returns undefined unless exactly one actor has the address. */
export async function currentLifecycle(context: RequestContext, address: string): Promise<string | undefined> {
  const active = context.isOpen ? [] : await activeLifecycles(context, address);
  return active.length === 1 ? active[0]?.uid : undefined;
}

/** In an open space, an actor has no lasting lifecycle. */
export const lifecycleOf = ({ isOpen }: RequestContext, { uid }: Caller): string => (isOpen ? "" : uid);

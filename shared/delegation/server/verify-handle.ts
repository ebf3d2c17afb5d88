/**
 * Verifies a handle's chain against the current ledger (§13.6).
 *
 * Invariants
 * 1. Nothing is cached, and a failed read fails the verification.
 * 2. Each handle is signed by its parent's holder, and allows no more than its parent.
 * 3. The result allows no more than the root's issuer may do now.
 * 4. Only the records and ACL buckets are read, so daemons other than the auth service can verify too.
 */
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { dotForm, type Caller } from "../../core/contract/principals.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import { AclRow, ledgerKey } from "../../identity/rows/ledger.ts";
import { GovernRow } from "../../endpoints/rows/instances.ts";
import { Revocation } from "../contract/anchors.ts";
import { type Rights, effectiveRights, excessOverParent } from "../contract/handle-rights.ts";
import {
  type Chain,
  type Handle,
  type HandleGrant,
  type HandleHolder,
  MAX_LIVE_SECONDS,
  callerOf,
  fullIdOf,
  leafOf,
} from "../contract/handles.ts";
import { artifactRefused } from "../contract/refusals.ts";
import { CLOCK_TOLERANCE_SECONDS, verifyArtifact } from "../client/artifacts.ts";
import { readAnchor } from "./anchors.ts";
import { type LedgerStore, readRow } from "../../identity/server/store.ts";
import { readHead } from "../../identity/server/transitions.ts";

export type Verifier = {
  readonly space: string;
  readonly ledger: Pick<LedgerStore, "read">;
  /** Epoch milliseconds. */
  readonly now: () => number;
};
/** `issuers` has the issuer of each handle in the chain. */
export type VerifiedChain = Rights & { readonly issuers: readonly Caller[] };

export async function verifyChain(verifier: Verifier, chain: Chain, presenter: Caller): Promise<VerifiedChain> {
  const [root, ...descendants] = chain;
  const lender = await verifyLink(verifier, root, undefined);
  const issuers = [lender];
  for (const [index, handle] of descendants.entries()) issuers.push(await verifyLink(verifier, handle, chain[index]));
  const { holder, grants } = leafOf(chain);
  if (!isHolder(holder, presenter)) throw artifactRefused("wrong-holder", `only ${holder.id} may use this handle`);
  const rights = await rightsOf(verifier, lender, grants);
  if (rights.commands.length + rights.reads.length > 0) return { ...rights, issuers };
  throw artifactRefused("widened", `the handle cannot allow ${rights.withheld[0]}`);
}

const isHolder = ({ id, lifecycleUid }: HandleHolder, { principal, uid }: Caller): boolean =>
  id === dotForm(principal) && lifecycleUid === uid;

/** Returns the handle's issuer. */
async function verifyLink(verifier: Verifier, handle: Handle, parent: Handle | undefined): Promise<Caller> {
  const { space, ledger } = verifier;
  const { keyId } = handle.issuer;
  const what = `the handle ${fullIdOf(handle)}`;
  const at = verifier.now() / 1000;
  const [found, revocation] = await Promise.all([
    readAnchor(ledger, keyId),
    readRow(ledger, "records", recordKey("handle", { keyId, id: handle.id }, "status"), Revocation),
  ]);
  const names = handle.grants.map(({ endpoint }) => endpoint);
  const anchor = verifyArtifact(handle, found, { what, space, keyId, role: "handles", names, at });
  if (revocation !== undefined) throw artifactRefused("revoked", `${what} is revoked`);
  assertValidAt(handle, at, what);
  const issuer = callerOf({ id: anchor.owner, lifecycleUid: anchor.lifecycleUid ?? "" });
  if (handle.parentDigest !== (parent && canonicalDigest(parent)))
    throw artifactRefused("forged", `${what} does not follow its parent in the chain`);
  if (parent !== undefined) {
    if (!isHolder(parent.holder, issuer))
      throw artifactRefused("wrong-holder", `only ${parent.holder.id} may pass this handle on`);
    const excess = excessOverParent(parent, handle);
    if (excess !== undefined) throw artifactRefused("widened", `the parent handle does not allow ${excess}`);
  }
  await assertCurrent(verifier, "holder", callerOf(handle.holder), handle.epoch);
  return issuer;
}

function assertValidAt({ iat, nbf = iat, exp, sturdy }: Handle, at: number, what: string): void {
  if (exp <= at) throw artifactRefused("expired", `${what} has expired`);
  if (Math.max(iat, nbf) > at + CLOCK_TOLERANCE_SECONDS)
    throw artifactRefused("not-yet-valid", `${what} is not valid yet`);
  if (!sturdy && exp - iat > MAX_LIVE_SECONDS)
    throw artifactRefused("malformed", "a live handle may last at most 24 hours");
}

async function assertCurrent(
  { ledger }: Verifier,
  role: string,
  { principal, uid }: Caller,
  epoch?: number,
): Promise<void> {
  const head = (await readHead(ledger, principal))?.value;
  const who = `the handle's ${role} ${dotForm(principal)}`;
  if (head?.state !== "active" || head.lifecycleUid !== uid)
    throw artifactRefused("expired", `${who} was retired or replaced`);
  if (epoch !== undefined && head.processEpoch !== epoch) throw artifactRefused("expired", `${who} has restarted`);
}

/** Returns the part of `grants` that `lender`, the issuer of the chain's root handle, may currently lend. */
export async function rightsOf(verifier: Verifier, lender: Caller, grants: readonly HandleGrant[]): Promise<Rights> {
  const { ledger } = verifier;
  const commandsOf = async ({ endpoint }: HandleGrant) =>
    [
      endpoint,
      (await readRow(ledger, "records", recordKey("govern", { endpoint }), GovernRow))?.value.commands ?? [],
    ] as const;
  const [acl, registered] = await Promise.all([
    readRow(ledger, "acl", ledgerKey.acl(lender.principal, lender.uid), AclRow),
    Promise.all(grants.map(commandsOf)),
    assertCurrent(verifier, "issuer", lender),
  ]);
  const capabilities = acl?.value.capabilities ?? [];
  const rights = effectiveRights(grants, { owner: lender.principal.owner, capabilities }, new Map(registered));
  for (const { target } of rights.commands) {
    if (target !== undefined && "uid" in target)
      await assertCurrent(verifier, "target", { principal: target, uid: target.uid });
  }
  return rights;
}

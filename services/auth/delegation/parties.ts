/**
 * Checks that every actor on whom an attach session or handle depends may still act. Runs when the session or handle is
 * redeemed for a credential, and at every connect with that credential.
 */
import { requireLiveHandle, requireOpenGate } from "../../../shared/identity/server/credentials/derived.ts";
import { type VerifiedChain, verifyChain } from "../../../shared/delegation/server/verify-handle.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { CredentialRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type Chain, sourceOf } from "../../../shared/delegation/contract/handles.ts";
import { denied } from "../managed/delegator.ts";
import { delegationViolation, readActor } from "../authority/actor-reads.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";

async function assertMayAct(ledger: LedgerStore, { principal, uid }: Caller): Promise<void> {
  const [row] = await Promise.all([readActor(ledger, principal), requireOpenGate(ledger, principal, uid)]);
  const isGranted = row?.value.state === "active" && row.value.lifecycleUid === uid;
  const problem = isGranted ? await delegationViolation(ledger, row.value) : "it has no grant of its own";
  if (problem !== undefined) throw denied(`${dotForm(principal)} cannot lend or borrow rights: ${problem}`);
}

/** Verifies a handle and those it derives from. Adds to `verifyChain` the checks that need the auth bucket. */
export async function authorizeChain(
  deps: Pick<AuthorityDeps, "space" | "ledger" | "now">,
  chain: Chain,
  holder: Caller,
): Promise<VerifiedChain> {
  const verified = await verifyChain(deps, chain, holder);
  await Promise.all([
    ...[holder, ...verified.issuers].map((party) => assertMayAct(deps.ledger, party)),
    ...chain.map((handle) => requireLiveHandle(deps.ledger, sourceOf(handle))),
  ]);
  return verified;
}

export async function requireCredential(
  ledger: LedgerStore,
  uid: string,
  credentialId: string,
): Promise<CredentialRow> {
  const row = (await readRow(ledger, "auth", ledgerKey.cred(uid, credentialId), CredentialRow))?.value;
  if (row?.state === "active") return row;
  throw notExecuted(ErrorCode.Expired, "the credential of this session or handle is revoked");
}

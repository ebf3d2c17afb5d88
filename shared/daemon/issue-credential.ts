/**
 * Issues credentials to a daemon that has no signing keys. It runs in the daemon that writes the ledger.
 *
 * Invariants
 * 1. The holder is the caller, as the broker identified it. `DAEMONS` lists which profiles it may have.
 * 2. A JWT is returned only after its ledger row is written (§13.1).
 */
import { nowSeconds } from "../core/keys/lifetimes.ts";
import { UNLIMITED } from "../profiles/self-minted-credential.ts";
import { PROFILES } from "../profiles/matrix.ts";
import { recordRootCredential } from "../identity/server/credentials/record.ts";
import { type Holder, activateSelf, isDaemon } from "../identity/server/lifecycle/daemon-lifecycle.ts";
import { beginNextEpoch } from "../identity/server/lifecycle/epoch.ts";
import type { LedgerStore } from "../identity/server/store.ts";
import { readHead } from "../identity/server/transitions.ts";
import type { DaemonCredentialAnswer, DaemonCredentialArgs } from "../identity/contract/managed-identities.ts";
import { ErrorCode, badRequest, notExecuted } from "../core/contract/errors.ts";
import { dotForm } from "../core/contract/principals.ts";
import { DAEMONS, DAEMON_NAMES } from "../identity/keys/daemons.ts";
import { mintUser } from "../profiles/jwt.ts";
import { type DaemonKeys, signerFor } from "./keys.ts";

export async function issueDaemonCredential(
  { space, ledger, keys }: { readonly space: string; readonly ledger: LedgerStore; readonly keys: DaemonKeys },
  { principal, uid }: Holder,
  args: DaemonCredentialArgs,
): Promise<DaemonCredentialAnswer> {
  const daemon = DAEMON_NAMES.find((name) => name === principal.actor);
  const profile = daemon && DAEMONS[daemon].issuedProfiles?.find((name) => name === args.profile);
  if (profile === undefined || !isDaemon(keys.ownerSecret, space, principal)) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `${dotForm(principal)} may not have the profile ${JSON.stringify(args.profile)}`,
      "run the same version of every daemon",
    );
  }
  const { userKey, inboxNonce, instanceId } = args;
  const holder = { principal, uid };
  const epoch = await resolveEpoch(ledger, holder, args.epoch);
  const lifeSeconds = Math.min(args.lifeSeconds ?? Infinity, PROFILES[profile].lifeSeconds);
  const expires = nowSeconds() + lifeSeconds;
  const { jwt } = await mintUser({
    ...signerFor(keys, args.account),
    profile,
    scope: { space, holder, inboxNonce, instanceId, epoch, endpoint: args.endpoint },
    userKey,
    expires,
    limits: UNLIMITED,
  });
  await recordRootCredential(ledger, { ...holder, credentialId: userKey, expires });
  return { jwt, lifeSeconds, epoch };
}

/** Starts a new epoch if none is requested. Rejects a future one, which would make later processes look stale. */
async function resolveEpoch(ledger: LedgerStore, holder: Holder, requested: number | undefined): Promise<number> {
  if (requested === undefined) {
    await activateSelf(ledger, holder);
    return beginNextEpoch(ledger, holder.principal, holder.uid);
  }
  const head = await readHead(ledger, holder.principal);
  if (requested <= (head?.value.processEpoch ?? 0)) return requested;
  throw badRequest(`epoch ${requested} was never issued to ${dotForm(holder.principal)}`, "restart the daemon");
}

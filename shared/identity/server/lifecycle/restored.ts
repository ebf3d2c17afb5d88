/**
 * Reconnects an actor to its inbox and memberships after a restore, which recreates lifecycles but not credentials.
 *
 * A space with sign-in needs nothing special, because the next sign-in finds the lifecycle active. In a static space,
 * minting a credential for an active name normally fails, so the first mint after a restore adopts the lifecycle.
 *
 * Invariant: only one credential can adopt it. A restore stores a placeholder credential ID in the ACL row, and
 * adoption replaces that by compare-and-set. Later mints find the name taken.
 */
import { canonicalDigest } from "../../../core/contract/canonical.ts";
import { AclRow, ActivationStage, HeadRow, ledgerKey } from "../../rows/ledger.ts";
import type { Principal } from "../../../core/contract/principals.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import type { ActivatedLifecycle } from "./activation.ts";
import { readReservation } from "./reservation.ts";
import { rootCredentialId } from "../credentials/root.ts";
import { type LedgerStore, readRow } from "../store.ts";

/** The operation ID under which a restore activates a lifecycle. Sign-in or `adoptRestored` later uses the same ID. */
export function restoredOp(auth: "static" | "user", uid: string): string {
  return auth === "user" ? `enrol-${uid}` : `restored-${uid}`;
}

/**
 * Adopts the alias's restored lifecycle for `row.credential`. Returns `undefined` if there is none or another
 * credential has adopted it. Idempotent.
 */
export async function adoptRestored(
  store: LedgerStore,
  who: Principal,
  row: AclRow,
): Promise<ActivatedLifecycle | undefined> {
  const head = await readRow(store, "records", ledgerKey.head(who), HeadRow);
  if (head?.value.state !== "active") return undefined;
  const { lifecycleUid: uid } = head.value;
  // Called only as a check: it throws if the UID's reservation is corrupt or belongs to a separately managed service.
  await readReservation(store, uid);
  // The saved inputs of the restore's activation. Only a restored lifecycle has this row.
  const stage = await readRow(store, "auth", ledgerKey.stage(restoredOp("static", uid)), ActivationStage);
  const acl = await readRow(store, "acl", ledgerKey.acl(who, uid), AclRow);
  if (stage === undefined || acl === undefined) return undefined;
  const adopted = { uid, inboxNonce: stage.value.inboxNonce };
  // A retry by the credential that has already adopted it.
  if (acl.value.credential === row.credential) {
    if (isSame({ ...acl.value, at: 0 }, { ...row, at: 0 })) return adopted;
    throw new CotalError(ErrorCode.Conflict, "this operation was started with different arguments", {
      outcome: Outcome.NotExecuted,
      next: "retry with the original arguments",
    });
  }
  // The placeholder is the root credential ID of epoch 1. Any other ID means that another credential has adopted it.
  if (acl.value.credential !== rootCredentialId(uid, 1)) return undefined;
  // The new credential would have no inbox.
  if (!row.durables) {
    throw new CotalError(ErrorCode.FailedPrecondition, `${who.actor} was an agent when its backup was taken`, {
      outcome: Outcome.NotExecuted,
      next: "mint it as an agent to keep its inbox, or retire it first: cotal deprovision",
    });
  }
  await store.cas("acl", ledgerKey.acl(who, uid), row, acl.revision);
  return adopted;
}

const isSame = (a: AclRow, b: AclRow): boolean => canonicalDigest(a) === canonicalDigest(b);

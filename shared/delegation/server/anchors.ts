/**
 * Stores trust anchors. An anchor's `spec` row (the key) and `status` row (its revocation) are each written once, so a
 * key id never changes meaning or loses a revocation.
 */
import { canonicalJson } from "../../core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted } from "../../core/contract/errors.ts";
import { USER_NKEY } from "../../core/contract/grammar.ts";
import { parseDotForm } from "../../core/contract/principals.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import { type Anchor, AnchorSpec, Revocation } from "../contract/anchors.ts";
import { isPublicKey } from "../../core/keys/keys.ts";
import { type LedgerStore, createOrRead, readRow } from "../../identity/server/store.ts";

/** Reads from the stream leader. Do not cache the result, or a revocation would be missed. */
export async function readAnchor(ledger: Pick<LedgerStore, "read">, keyId: string): Promise<Anchor | undefined> {
  const [spec, status] = await Promise.all([
    readRow(ledger, "records", recordKey("signer", { keyId }, "spec"), AnchorSpec),
    readRow(ledger, "records", recordKey("signer", { keyId }, "status"), Revocation),
  ]);
  return spec && { ...spec.value, ...status?.value };
}

/** Repeating a request returns the stored anchor, with its original validity period. */
export async function addAnchor(ledger: LedgerStore, spec: AnchorSpec): Promise<Anchor> {
  if (!isPublicKey(USER_NKEY, spec.publicKey))
    throw badRequest("the public key's checksum is wrong", "copy the key again");
  if (spec.validTo <= spec.validFrom) throw badRequest("validTo must be later than validFrom");
  if (spec.roles.includes("handles") && (parseDotForm(spec.owner) === undefined || spec.lifecycleUid === undefined)) {
    throw badRequest("a key that signs handles must belong to one actor", "give its OWNER.ACTOR and lifecycle UID");
  }
  const { created } = await createOrRead(ledger, "records", recordKey("signer", spec, "spec"), AnchorSpec, spec);
  if (created) return spec;
  const stored = await readAnchor(ledger, spec.keyId);
  if (stored !== undefined && termsOf(stored) === termsOf(spec)) return stored;
  const problem = stored?.revokedAt === undefined ? "exists with other settings" : "is revoked";
  throw notExecuted(ErrorCode.AlreadyExists, `the anchor ${spec.keyId} ${problem}`, "add a new key");
}

/** Uses the length of the validity period instead of its dates, so that a request repeated later still matches. */
const termsOf = ({ validFrom, validTo, ...terms }: Anchor): string => canonicalJson([terms, validTo - validFrom]);

export async function revokeAnchor(ledger: LedgerStore, keyId: string, revokedAt: number): Promise<Anchor> {
  const anchor = await readAnchor(ledger, keyId);
  if (anchor === undefined)
    throw notExecuted(ErrorCode.NotFound, `there is no anchor ${keyId}`, "see cotal anchor list");
  const { value } = await createOrRead(ledger, "records", recordKey("signer", anchor, "status"), Revocation, {
    revokedAt,
  });
  return { ...anchor, ...value };
}

/** Trust anchors: the public keys that may sign artifacts in a space, and what each may sign (§13.10). */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID, USER_NKEY } from "../../core/contract/grammar.ts";

/** At most the end of the year 9999. */
export const UnixSeconds = z.int().nonnegative().max(253_402_300_799);
export const KeyId = z.string().regex(ID_TOKEN);
/** Ed25519, in unpadded base64url. */
export const Signature = z.string().regex(/^[A-Za-z0-9_-]{86}$/);

/** A kind of artifact that a key may sign. */
export const AnchorRole = z.enum([
  "handles",
  "traits",
  "receipts",
  "resume",
  "sessions",
  "authz-slots",
  "obligations",
  "payments",
]);
export type AnchorRole = z.infer<typeof AnchorRole>;

const NamePattern = z
  .string()
  .max(256)
  .regex(/^(?:\*|[A-Za-z0-9.-]+(?:\.\*)?)$/, "expected a name such as com.acme.deploy, com.acme.* or *");

/** The argument of `Anchors.add`. */
export const AnchorSpec = z.object({
  keyId: KeyId,
  /** An Ed25519 key, encoded as a NATS user nkey. */
  publicKey: z.string().regex(USER_NKEY),
  /** Who has the private key. For the role `handles` this is `owner.actor`, and `lifecycleUid` is required. */
  owner: z.string().regex(/^[A-Za-z0-9_.@-]{1,129}$/),
  lifecycleUid: z.string().regex(LIFECYCLE_UID).optional(),
  roles: z.array(AnchorRole).min(1).max(8),
  /** By role, the endpoint or trait names that the key may sign for. A role without an entry allows nothing. */
  scope: z.record(z.string(), z.array(NamePattern).max(32)),
  validFrom: UnixSeconds,
  validTo: UnixSeconds,
});
export type AnchorSpec = z.infer<typeof AnchorSpec>;

/** The status row of an anchor or handle. It exists only after revocation, and never changes. */
export const Revocation = z.object({ revokedAt: UnixSeconds });

/** A trust anchor: a public key that is registered to sign certain artifacts. Times are Unix seconds. */
export const Anchor = AnchorSpec.extend(Revocation.partial().shape);
/** A registered key. Times are Unix seconds. */
export type Anchor = z.infer<typeof Anchor>;

export function scopeCovers({ scope }: AnchorSpec, role: AnchorRole, name: string): boolean {
  return (scope[role] ?? []).some((pattern) =>
    pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : pattern === name,
  );
}

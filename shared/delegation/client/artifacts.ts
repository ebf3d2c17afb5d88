/** Signs and verifies artifacts: Ed25519 over the RFC 8785 form of a JSON object without its `sig` (§13.10). */
import { canonicalJson, digestHex, digestOf } from "../../core/contract/canonical.ts";
import { type Anchor, type AnchorRole, scopeCovers } from "../contract/anchors.ts";
import { artifactRefused } from "../contract/refusals.ts";
import { type SigningKey, verifyNative } from "../../core/keys/keys.ts";
import { base64url, fromBase64url } from "../../core/keys/nats-jwt.ts";

/** How far a signer's clock may be ahead. */
export const CLOCK_TOLERANCE_SECONDS = 60;

/** What `verifyArtifact` requires of an artifact and its key. */
export type ArtifactCheck = {
  /** Names the artifact in errors, such as "the receipt". */
  readonly what: string;
  readonly space: string;
  /** The key that the artifact names. */
  readonly keyId: string;
  readonly role: AnchorRole;
  /** The endpoint or trait names that the key's scope must cover. */
  readonly names: readonly string[];
  /** When the key must be valid, in Unix seconds. Default: now. */
  readonly at?: number;
};

/** A private key, such as one from `keyFromSeed`. */
export type ArtifactKey = Pick<SigningKey, "publicKey" | "sign">;

/**
 * The default id of a key's anchor.
 * @example const anchor = await anchorsOf(session).get(keyIdOf(key.publicKey));
 */
export const keyIdOf = (publicKey: string): string => digestHex(digestOf(publicKey)).slice(0, 20);

/**
 * Adds a signature. Fields that are `undefined` are dropped, as they would be on the wire.
 * @example const artifact = signArtifact({ space: "main", keyId: keyIdOf(key.publicKey), order: 7 }, key);
 */
export function signArtifact<T extends { readonly space: string }>(
  body: T,
  key: Pick<SigningKey, "sign">,
): T & { sig: string } {
  const json = JSON.parse(JSON.stringify({ ...body, sig: undefined })) as T;
  return { ...json, sig: base64url(key.sign(Buffer.from(canonicalJson(json)))) };
}

/**
 * Returns the anchor if it vouches for the artifact, and throws otherwise. The caller checks expiry and replay.
 * @example
 * const { keyId } = artifact;
 * const check = { what: "the order", space: "main", keyId, names: ["com.example.shop"] };
 * verifyArtifact(artifact, await anchorsOf(session).get(keyId), { ...check, role: "receipts" });
 */
export function verifyArtifact(
  artifact: { readonly space: string; readonly sig: string },
  anchor: Anchor | undefined,
  check: ArtifactCheck,
): Anchor {
  const { what, space, keyId, role, names, at = Date.now() / 1000 } = check;
  const { sig, ...body } = artifact;
  const signer = `the key ${keyId}, which signed ${what},`;
  if (body.space !== space) throw artifactRefused("foreign-space", `${what} is for space ${body.space}, not ${space}`);
  if (anchor?.keyId !== keyId) throw artifactRefused("unknown-key", `${signer} is not a trust anchor of this space`);
  const signature = fromBase64url(sig);
  if (signature === undefined || !verifyNative(anchor.publicKey, Buffer.from(canonicalJson(body)), signature)) {
    throw artifactRefused("forged", `${what} does not match its signature`);
  }
  if (anchor.revokedAt !== undefined) throw artifactRefused("revoked", `${signer} is revoked`);
  if (at + CLOCK_TOLERANCE_SECONDS < anchor.validFrom)
    throw artifactRefused("not-yet-valid", `${signer} is not valid yet`);
  if (at >= anchor.validTo) throw artifactRefused("expired", `${signer} has expired`);
  if (!anchor.roles.includes(role) || !anchor.scope[role]?.length)
    throw artifactRefused("out-of-scope", `${signer} may not sign ${role}`);
  const outside = names.find((name) => !scopeCovers(anchor, role, name));
  if (outside !== undefined) throw artifactRefused("out-of-scope", `${signer} may not sign ${role} for ${outside}`);
  return anchor;
}

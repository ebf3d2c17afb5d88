/**
 * Records which handles (delegated authority) a credential was obtained with, so that revoking one of them also revokes
 * the credential (§13.1).
 *
 * Invariants
 * 1. Revoking a handle freezes its gate for good, and only then lists its credentials, so no new one is missed.
 * 2. A credential's row lists its sources in `sourceChain`. Each handle there has a `SourceIndexRow` pointing back.
 */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID } from "../../core/contract/grammar.ts";
import { CredentialId } from "./ledger.ts";

const uid = z.string().regex(LIFECYCLE_UID);
const id = z.string().regex(ID_TOKEN);

export type HandleSource = { readonly issuerKeyId: string; readonly id: string };

/** `srcgate.<issuerKeyId>.<id>`: a handle's gate. The handle can obtain credentials only while it is open. */
export const SourceGateRow = z.strictObject({ state: z.enum(["open", "frozen"]) });
export type SourceGateRow = z.infer<typeof SourceGateRow>;

/** `bysrc.<issuerKeyId>.<id>.<lifecycleUid>.<credentialId>`: this credential was obtained with this handle. */
export const SourceIndexRow = z.strictObject({
  v: z.literal(1),
  issuerKeyId: id,
  id,
  lifecycleUid: uid,
  credentialId: CredentialId,
});
export type SourceIndexRow = z.infer<typeof SourceIndexRow>;

/** A handle's entry in a credential's `sourceChain` (§13.1). */
export const handleEntry = ({ issuerKeyId, id: handle }: HandleSource): string => `handle.${issuerKeyId}.${handle}`;

export const sourceKey = {
  gate: ({ issuerKeyId, id: handle }: HandleSource) => `srcgate.${issuerKeyId}.${handle}`,
  index: ({ issuerKeyId, id: handle }: HandleSource, lifecycleUid: string, credentialId: string) =>
    `bysrc.${issuerKeyId}.${handle}.${lifecycleUid}.${credentialId}`,
  indexOf: ({ issuerKeyId, id: handle }: HandleSource) => `bysrc.${issuerKeyId}.${handle}.>`,
} as const;

/** Parses one of this handle's index keys, or returns `undefined` for any other key. */
export function parseSourceIndexKey(
  source: HandleSource,
  key: string,
): { uid: string; credentialId: string } | undefined {
  const prefix = sourceKey.index(source, "", "").slice(0, -1);
  const [lifecycleUid = "", credentialId = "", ...rest] = key.startsWith(prefix)
    ? key.slice(prefix.length).split(".")
    : [];
  const isValid = rest.length === 0 && LIFECYCLE_UID.test(lifecycleUid) && CredentialId.safeParse(credentialId).success;
  return isValid ? { uid: lifecycleUid, credentialId } : undefined;
}

export const sessionKey = (sessionId: string): string => `session.${sessionId}`;

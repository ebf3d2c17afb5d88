/**
 * Records what credentials and issuances were derived from, so that revoking that source also revokes them (§13.1,
 * §13.15). A source is a lifecycle, a grant, another issuance or a handle (authority that someone has delegated).
 *
 * Invariants
 * 1. A source is identified by the digest of its canonical JSON.
 * 2. Revoking a handle freezes its gate for good, and only then lists its credentials, so no new one is missed.
 * 3. A credential's row lists its sources in `sourceChain`. Each handle there has a `SourceIndexRow` pointing back.
 */
import { z } from "zod";
import { canonicalDigest, digestHex } from "../../core/contract/canonical.ts";
import { GENERATION, ID_TOKEN, LIFECYCLE_UID, PRINCIPAL_TOKEN, SPACE_TOKEN } from "../../core/contract/grammar.ts";
import { CredentialId } from "./ledger.ts";

const uid = z.string().regex(LIFECYCLE_UID);
const token = z.string().regex(PRINCIPAL_TOKEN);
const id = z.string().regex(ID_TOKEN);

/** Identifies an issuance by its lifecycle and a generation that is never reused (§13.15). */
export const IssuedRef = z.strictObject({
  space: z.string().regex(SPACE_TOKEN),
  owner: token,
  actor: token,
  uid,
  generation: z.string().regex(GENERATION),
});
export type IssuedRef = z.infer<typeof IssuedRef>;

export const HandleSource = z.strictObject({ kind: z.literal("handle"), issuerKeyId: id, id });
export type HandleSource = z.infer<typeof HandleSource>;

export const LifecycleSource = z.strictObject({ kind: z.literal("lifecycle"), owner: token, actor: token, uid });
export type LifecycleSource = z.infer<typeof LifecycleSource>;

/** One revision of an actor's grant. Any change to the actor row invalidates this source. */
export const GrantSource = z.strictObject({
  kind: z.literal("grant"),
  owner: token,
  actor: token,
  uid,
  revision: z.int().positive().max(Number.MAX_SAFE_INTEGER),
});
export type GrantSource = z.infer<typeof GrantSource>;

export const Source = z.discriminatedUnion("kind", [
  LifecycleSource,
  GrantSource,
  HandleSource,
  /** The parent issuance that this one was derived from. */
  z.strictObject({ kind: z.literal("issued"), ref: IssuedRef }),
]);
export type Source = z.infer<typeof Source>;

export const sourceDigestHex = (source: Source): string => digestHex(canonicalDigest(source));

/** `srcgate.<issuerKeyId>.<id>`: a handle's gate. The handle can obtain credentials only while it is open. */
export const SourceGateRow = z.strictObject({ state: z.enum(["open", "frozen"]) });
export type SourceGateRow = z.infer<typeof SourceGateRow>;

/** Allowed transitions. A handle that was never used has no gate, so revoking it goes from `absent` to `frozen`. */
const SOURCE_GATE_EDGES: readonly {
  readonly from: SourceGateRow["state"] | "absent";
  readonly to: SourceGateRow["state"];
}[] = [
  { from: "absent", to: "open" },
  { from: "absent", to: "frozen" },
  { from: "open", to: "frozen" },
];

export type SourceGateMove =
  | { readonly kind: "move"; readonly row: SourceGateRow }
  | { readonly kind: "done" }
  | { readonly kind: "refused" };

export function stepSourceGate(gate: SourceGateRow | undefined, to: SourceGateRow["state"]): SourceGateMove {
  const from = gate?.state ?? "absent";
  if (from === to) return { kind: "done" };
  const isAllowed = SOURCE_GATE_EDGES.some((edge) => edge.from === from && edge.to === to);
  return isAllowed ? { kind: "move", row: { state: to } } : { kind: "refused" };
}

/** `bysrc.<issuerKeyId>.<id>.<lifecycleUid>.<credentialId>`: this credential was obtained with this handle. */
export const SourceIndexRow = z.strictObject({
  v: z.literal(1),
  issuerKeyId: id,
  id,
  lifecycleUid: uid,
  credentialId: CredentialId,
});
export type SourceIndexRow = z.infer<typeof SourceIndexRow>;

/** Entries of a credential's `sourceChain` (§13.1). */
export const chainEntry = {
  handle: ({ issuerKeyId, id: handle }: HandleSource) => `handle.${issuerKeyId}.${handle}`,
  issued: (generation: string) => `issued.${generation}`,
} as const;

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

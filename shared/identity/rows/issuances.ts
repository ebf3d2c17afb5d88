/**
 * Ledger rows for issuances (§13.15). An issuance records the most that a lifecycle's credentials may allow. It is
 * valid only as long as everything that it was derived from (its sources, such as the actor's grant). Its rows are:
 * - `IssuedEvidence`: the permissions, sources and expiry. Other rows store its digest as `evidence`.
 * - `AttemptRow`: whether the issuance is being written (`prepared`), in force (`active`) or revoked (`retired`).
 * - `AcceptedRow`, one per credential: which issuance the credential belongs to.
 * - `IssuedIndexRow`, one per source: lets the revocation of a source find the issuance.
 *
 * Invariants
 * 1. Evidence is written once. Its sources are sorted and unique, so equal evidence has equal digests.
 * 2. The lifecycle itself is always a source, so no issuance outlives it.
 * 3. The state changes only as `ATTEMPT_EDGES` allows. Only `active` grants anything, and `retired` is final.
 */
import { z } from "zod";
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { DIGEST, MAX_SUBJECT_BYTES } from "../../core/contract/grammar.ts";
import { isSortedSet } from "../../endpoints/contract/wire/capabilities.ts";
import { CredentialId } from "./ledger.ts";
import { IssuedRef, type LifecycleSource, Source, sourceDigestHex } from "./sources.ts";

const count = z.int().nonnegative().max(Number.MAX_SAFE_INTEGER);

/** Maximum subjects per list. Credential size is checked separately at mint time. */
const MAX_SUBJECTS = 1000;
/** Maximum sources per issuance, including inherited ones. */
const MAX_SOURCES = 32;

const subjects = z.array(z.string().min(1).max(MAX_SUBJECT_BYTES)).max(MAX_SUBJECTS);
const side = z.strictObject({ allow: subjects, deny: subjects });

/** Permissions in NATS form. A deny overrides an allow. */
export const IssuedPermissions = z.strictObject({ pub: side, sub: side });
export type IssuedPermissions = z.infer<typeof IssuedPermissions>;

export const lifecycleSourceOf = ({ owner, actor, uid }: IssuedRef): LifecycleSource => ({
  kind: "lifecycle",
  owner,
  actor,
  uid,
});

export const IssuedEvidence = z
  .strictObject({
    version: z.literal(1),
    ref: IssuedRef,
    sources: z
      .array(Source)
      .max(MAX_SOURCES)
      .refine((list) => isSortedSet(list.map(sourceDigestHex)), "sources must be sorted and unique"),
    permissions: IssuedPermissions,
    /** Unix seconds. */
    expiresAt: count.optional(),
  })
  .refine(({ ref, sources }) => {
    const lifecycleDigest = sourceDigestHex(lifecycleSourceOf(ref));
    return sources.some((source) => sourceDigestHex(source) === lifecycleDigest);
  }, "sources must include the holder's own lifecycle");
export type IssuedEvidence = z.infer<typeof IssuedEvidence>;

export function sourceSet(sources: readonly Source[]): Source[] {
  const byDigest = new Map(sources.map((source) => [sourceDigestHex(source), source]));
  return [...byDigest].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, source]) => source);
}

export const evidenceDigest = (evidence: IssuedEvidence): string => canonicalDigest(evidence);

const attemptBase = { version: z.literal(1), ref: IssuedRef, evidence: z.string().regex(DIGEST) };
export const AttemptRow = z.union([
  z.strictObject({ ...attemptBase, state: z.enum(["prepared", "active"]) }),
  /** `by` is the operation that retired the attempt. */
  z.strictObject({ ...attemptBase, state: z.literal("retired"), by: z.string().min(1).max(128) }),
]);
export type AttemptRow = z.infer<typeof AttemptRow>;
type AttemptState = AttemptRow["state"];

const ATTEMPT_EDGES: readonly { readonly from: AttemptState | "absent"; readonly to: AttemptState }[] = [
  { from: "absent", to: "prepared" },
  { from: "prepared", to: "active" },
  { from: "prepared", to: "retired" },
  { from: "active", to: "retired" },
];

export type AttemptStep =
  | { readonly to: "prepared"; readonly ref: IssuedRef; readonly evidence: string }
  | { readonly to: "active" }
  | { readonly to: "retired"; readonly by: string };

export type AttemptMove =
  | { readonly kind: "move"; readonly row: AttemptRow }
  /** The attempt is already in this state, or is active when `prepared` was requested. */
  | { readonly kind: "done" }
  | { readonly kind: "refused" };

export function stepAttempt(row: AttemptRow | undefined, step: AttemptStep): AttemptMove {
  const from = row?.state ?? "absent";
  // Preparing an existing issuance again is a retry, which must have the same evidence digest.
  if (step.to === "prepared" && row !== undefined) {
    return row.state !== "retired" && row.evidence === step.evidence ? { kind: "done" } : { kind: "refused" };
  }
  if (from === step.to) return { kind: "done" };
  if (!ATTEMPT_EDGES.some((edge) => edge.from === from && edge.to === step.to)) return { kind: "refused" };
  if (step.to === "prepared") {
    return { kind: "move", row: { version: 1, ref: step.ref, evidence: step.evidence, state: "prepared" } };
  }
  if (row === undefined) return { kind: "refused" };
  const base = { version: row.version, ref: row.ref, evidence: row.evidence };
  if (step.to === "active") return { kind: "move", row: { ...base, state: step.to } };
  return { kind: "move", row: { ...base, state: step.to, by: step.by } };
}

/** Written before the credential is handed out. `token` is the credential's id, not a secret. */
export const AcceptedRow = z.strictObject({
  version: z.literal(1),
  token: CredentialId,
  ref: IssuedRef,
  evidence: z.string().regex(DIGEST),
});
export type AcceptedRow = z.infer<typeof AcceptedRow>;

export const isSameRef = (a: IssuedRef, b: IssuedRef): boolean => a.space === b.space && refTokens(a) === refTokens(b);

const refTokens = ({ owner, actor, uid, generation }: IssuedRef): string => `${owner}.${actor}.${uid}.${generation}`;

export const issuedKey = {
  evidence: (ref: IssuedRef) => `v1.${refTokens(ref)}`,
  attempt: (ref: IssuedRef) => `attempt.v1.${refTokens(ref)}`,
  bySource: (source: Source, ref: IssuedRef) => `bysource.v1.${sourceDigestHex(source)}.${refTokens(ref)}`,
  ofSource: (source: Source) => `bysource.v1.${sourceDigestHex(source)}.>`,
  accepted: (token: string) => `accepted.v1.${token}`,
} as const;

/** `bysource.v1.<sha256>.…`: key and row name the same source and issuance. */
export const IssuedIndexRow = z.strictObject({ version: z.literal(1), source: Source, ref: IssuedRef });
export type IssuedIndexRow = z.infer<typeof IssuedIndexRow>;

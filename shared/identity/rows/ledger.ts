/**
 * Core rows of the identity ledger (§13.1): UID reservation, issuance gate, lifecycle head, credential and read ACL.
 *
 * Invariants
 * 1. Schemas are strict: an unknown field means corruption, and the row is rejected.
 * 2. The identity in a row must match its key. Readers verify this.
 * 3. Reservations, gates and heads are never deleted, so a delete marker means corruption.
 */
import { z } from "zod";
import {
  LIFECYCLE_UID,
  PRINCIPAL_TOKEN,
  ROLE_TOKEN,
  ROOT_CREDENTIAL_ID,
  USER_NKEY,
} from "../../core/contract/grammar.ts";
import { canonicalDigest, digestHex } from "../../core/contract/canonical.ts";
import { isChannelPattern } from "../../core/contract/channels.ts";
import { type Principal, dotForm } from "../../core/contract/principals.ts";
import { StoredCapabilities } from "../../endpoints/contract/wire/capabilities.ts";
import { ConnectionTuple } from "./actors.ts";

const uid = z.string().regex(LIFECYCLE_UID);
const token = z.string().regex(PRINCIPAL_TOKEN);
/** A user nkey for static credentials, or a root credential id for sign-in (§10). */
export const CredentialId = z.string().regex(new RegExp(`${USER_NKEY.source}|${ROOT_CREDENTIAL_ID.source}`));
const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

/** Operations that freeze a gate while they run (§13.1). An `activation` creates a lifecycle. */
export const OperationKind = z.enum(["activation", "takeover", "registration", "retirement"]);
export type OperationKind = z.infer<typeof OperationKind>;

export const GateOperation = z.strictObject({
  opId: z.string().min(1).max(64),
  kind: OperationKind,
});
export type GateOperation = z.infer<typeof GateOperation>;

/** Reserves a lifecycle UID for one actor, so that it is never used twice. */
export const UidRow = z.strictObject({
  v: z.literal(1),
  lifecycleUid: uid,
  owner: token,
  actor: token,
  opId: z.string(),
  at: count,
});
export type UidRow = z.infer<typeof UidRow>;

/** `generation` counts how often the gate has opened. `op` is the operation that froze or retired it. */
export const GateRow = z.union([
  z.strictObject({ state: z.literal("open"), generation: count }),
  z.strictObject({ state: z.literal("frozen"), generation: count, op: GateOperation }),
  z.strictObject({ state: z.literal("retired"), generation: count, op: GateOperation }),
]);
export type GateRow = z.infer<typeof GateRow>;

const headBase = {
  owner: token,
  actor: token,
  lifecycleUid: uid,
  /** The daemon that activated the lifecycle. */
  managerInstance: z.string(),
  processEpoch: count,
  /** The root credential that bearer tokens must name. A takeover clears it. */
  currentCredentialId: z.string().optional(),
  lastTakeoverOpId: z.string().optional(),
};

/** Written before a new lifecycle is activated, so that a retry uses the same values. */
export const ActivationStage = z.strictObject({
  v: z.literal(1),
  opId: z.string(),
  owner: token,
  actor: token,
  lifecycleUid: uid,
  /** The random part of the reply inbox prefix. */
  inboxNonce: z.string(),
  /** Digest of the request's arguments. A retry with other arguments is a conflict. */
  requestDigest: z.string(),
});
export type ActivationStage = z.infer<typeof ActivationStage>;

/** Written when a takeover starts. `executor` identifies the auth process that runs it, by its scanner connections. */
export const TakeoverStage = z.strictObject({
  v: z.literal(1),
  opId: z.string(),
  owner: token,
  actor: token,
  lifecycleUid: uid,
  fromEpoch: count,
  executor: z.strictObject({ ledger: ConnectionTuple, records: ConnectionTuple }),
});
export type TakeoverStage = z.infer<typeof TakeoverStage>;

/** Each stream's last sequence when a lifecycle was retired. Written once. */
export const FrontierRow = z.strictObject({
  lifecycleUid: uid,
  opId: z.string(),
  streams: z.record(z.string(), count),
});
export type FrontierRow = z.infer<typeof FrontierRow>;

/** Maps `owner.actor` to its latest lifecycle. */
export const HeadRow = z.union([
  z.strictObject({ ...headBase, state: z.literal("active") }),
  z.strictObject({ ...headBase, state: z.literal("retiring"), op: GateOperation }),
  z.strictObject({ ...headBase, state: z.literal("retired") }),
]);
export type HeadRow = z.infer<typeof HeadRow>;

export const CredentialRow = z.strictObject({
  credentialId: CredentialId,
  holderPrincipal: z.string(),
  lifecycleUid: uid,
  /** What the credential derives from: `root`, or handles and a session (see `sources.ts`). */
  sourceChain: z.array(z.string()).min(1),
  state: z.enum(["active", "revoked"]),
  /** Unix seconds; 0 for none. */
  exp: count,
});
export type CredentialRow = z.infer<typeof CredentialRow>;

/** A lifecycle's read list, role and capabilities, stored in the ACL bucket for the daemons to enforce. */
export const AclRow = z.strictObject({
  v: z.literal(1),
  name: z.string(),
  allowSubscribe: z.array(z.string().refine(isChannelPattern)),
  role: z.string().regex(ROLE_TOKEN).optional(),
  capabilities: StoredCapabilities.optional(),
  /** Set for a workflow run that a managed agent started. */
  startedByAgent: z.literal(true).optional(),
  /** Whether the lifecycle has an inbox: its consumers of direct messages and of copies of posts. */
  durables: z.boolean(),
  credential: CredentialId,
  at: count,
});
export type AclRow = z.infer<typeof AclRow>;

export const ledgerKey = {
  uid: (lifecycleUid: string) => `uid.${lifecycleUid}`,
  gate: (lifecycleUid: string) => `gate.${lifecycleUid}`,
  allGates: "gate.>",
  stage: (opId: string) => `stage.${opId}.activation`,
  takeoverStage: (opId: string) => `stage.${opId}.takeover`,
  frontier: (lifecycleUid: string) => `frontier.${lifecycleUid}`,
  cred: (lifecycleUid: string, credentialId: string) => `cred.${lifecycleUid}.${credentialId}`,
  credsOf: (lifecycleUid: string) => `cred.${lifecycleUid}.*`,
  head: (p: Principal) => `lifecycle.${dotForm(p)}`,
  allHeads: "lifecycle.>",
  acl: (p: Principal, lifecycleUid: string) => `${dotForm(p)}.${lifecycleUid}`,
  member: (p: Principal, lifecycleUid: string, pattern: string) =>
    `${dotForm(p)}.${lifecycleUid}.${digestHex(canonicalDigest(pattern))}`,
} as const;

/** Extracts the lifecycle UID from a gate key, or returns `undefined` for any other key. */
export function uidOfGate(key: string): string | undefined {
  const [family, lifecycleUid = "", ...rest] = key.split(".");
  return family === "gate" && rest.length === 0 && LIFECYCLE_UID.test(lifecycleUid) ? lifecycleUid : undefined;
}

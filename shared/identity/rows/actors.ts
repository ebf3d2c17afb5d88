/**
 * Ledger rows for actors and their permissions, and the audit record of each connection that the auth callout accepts
 * (§9, §10).
 *
 * Invariants
 * 1. Schemas are strict: an unknown field means corruption, and the row is rejected.
 * 2. An actor row repeats its key and authorizes exactly one lifecycle.
 * 3. Actor rows are never deleted, so a delete marker means corruption. Only a new grant with a new lifecycle UID
 *    replaces a `revoked` row.
 * 4. `natkey.` rows authorize nothing (§13.1). Most are only evidence; some reserve a client's inbox nonce.
 */
import { z } from "zod";
import {
  CONN_ID,
  LIFECYCLE_UID,
  MAX_NAME_LENGTH,
  NOT_ONE_LINE,
  PRINCIPAL_TOKEN,
  ROLE_TOKEN,
  ROOT_CREDENTIAL_ID,
  SERVER_NKEY,
  USER_NKEY,
} from "../../core/contract/grammar.ts";
import { isChannelPattern } from "../../core/contract/channels.ts";
import { type Principal, dotForm } from "../../core/contract/principals.ts";
import { StoredCapabilities } from "../../endpoints/contract/wire/capabilities.ts";

const token = z.string().regex(PRINCIPAL_TOKEN);
const uid = z.string().regex(LIFECYCLE_UID);
const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);
const pattern = z.string().refine(isChannelPattern);

const MAX_ACL_ENTRIES = 500;

const parent = z.strictObject({ owner: token, actor: token, lifecycleUid: uid });

/** An actor's permissions: read ACL, post ACL, role and capabilities. */
export const actorPermissionFields = {
  allowSubscribe: z.array(pattern).max(MAX_ACL_ENTRIES),
  allowPublish: z.array(pattern).max(MAX_ACL_ENTRIES),
  role: z.string().regex(ROLE_TOKEN).optional(),
  /** Access to views and endpoints beyond the profile (§9). */
  capabilities: StoredCapabilities,
} as const;

export const ActorRow = z.strictObject({
  v: z.literal(1),
  owner: token,
  actor: token,
  lifecycleUid: uid,
  state: z.enum(["active", "revoked"]),
  /** `interactive`: a person signs in under it. `managed`: an agent, with a secret of its own. */
  kind: z.enum(["interactive", "managed"]),
  name: z
    .string()
    .min(1)
    .max(MAX_NAME_LENGTH)
    .refine((text) => !NOT_ONE_LINE.test(text)),
  ...actorPermissionFields,
  /** The delegating actor and lifecycle, whose permissions this actor cannot exceed. */
  parent: parent.optional(),
  /**
   * Capabilities of a managed agent that its parent does not hold. They cover only the commands that owners of services
   * allow the parent. They are kept apart from `capabilities`, which allow their commands unconditionally.
   */
  inheritedCapabilities: StoredCapabilities.optional(),
  /** SHA-256 of the secret of a managed agent or an unattended actor, lowercase hex. */
  secretDigest: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .optional(),
  /** When the secret expires, in epoch milliseconds. Without it, the secret works until it is replaced or revoked. */
  secretExpiresAt: count.optional(),
  /** Epoch milliseconds of the last change. */
  at: count,
});
export type ActorRow = z.infer<typeof ActorRow>;

/** `natkey.<user nkey>`: records that a connection's JWT was issued (§13.1). Written once, before the JWT is sent. */
export const NatkeyRow = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  owner: token,
  actor: token,
  lifecycleUid: uid,
  credentialId: z.string().regex(ROOT_CREDENTIAL_ID),
  /** The permission profile that the connection requested in place of the default, if any. */
  view: z.string().nullable(),
  connId: z.string().regex(CONN_ID),
  /** The JWT's issue and expiry times, in Unix seconds. */
  iat: count,
  exp: count,
});
export type NatkeyRow = z.infer<typeof NatkeyRow>;

/** The audit record of an endpoint instance's connection (§13.1). Nothing writes one; only retirement may remove it. */
export const InstanceNatkeyRow = NatkeyRow.extend({
  service: z.strictObject({
    /** The registration that the connection serves. Its shape is not yet defined. */
    witness: z.record(z.string(), z.unknown()),
    /** The id of the service JWT. The outer `credentialId` is the root credential. */
    credentialId: z.string().min(1),
    connection: z.strictObject({
      userNkey: z.string().regex(USER_NKEY),
      serverId: z.string().regex(SERVER_NKEY),
      clientId: z.number().int().positive().max(Number.MAX_SAFE_INTEGER),
    }),
  }),
});
export type InstanceNatkeyRow = z.infer<typeof InstanceNatkeyRow>;

/** Any row in the `natkey.` family. */
export const EvidenceRow = z.union([NatkeyRow, InstanceNatkeyRow]);

/** Identifies a connection. A server never reuses a `cid` (client ID) while it is running. */
export const ConnectionTuple = z.strictObject({
  serverId: z.string().regex(SERVER_NKEY),
  cid: z.number().int().positive(),
  userNkey: z.string(),
});
export type ConnectionTuple = z.infer<typeof ConnectionTuple>;

/** Records which auth process is the primary. `ledger` and `records` identify its two scanner connections. */
export const PrimaryRow = z.strictObject({
  v: z.literal(1),
  generation: count,
  claimId: z.string().regex(LIFECYCLE_UID),
  state: z.enum(["held", "released"]),
  ledger: ConnectionTuple,
  records: ConnectionTuple,
  openedAt: count,
});
export type PrimaryRow = z.infer<typeof PrimaryRow>;

/** Keys in the auth bucket. */
export const actorKey = {
  actor: (p: Principal) => `actor.${dotForm(p)}`,
  actorsOf: (owner: string) => `actor.${owner}.*`,
  allActors: "actor.>",
  natkey: (userKey: string) => `natkey.${userKey}`,
  allNatkeys: "natkey.>",
  primary: "plane",
} as const;

/** Extracts the user nkey from a `natkey.` key, or returns `undefined` for any other key. */
export function userKeyOf(key: string): string | undefined {
  const [family, userKey, ...rest] = key.split(".");
  return family === "natkey" && userKey !== undefined && rest.length === 0 && USER_NKEY.test(userKey)
    ? userKey
    : undefined;
}

/**
 * Rows for sessions (§13.6): two-way message streams between a caller (`holder`) and an endpoint instance
 * (`serving`).
 *
 * The schema is strict: an unknown field means corruption. Only an `active` session grants access.
 */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID, PRINCIPAL_TOKEN } from "../core/contract/grammar.ts";
import { isEndpointName } from "../endpoints/contract/wire/grammar.ts";

const count = z.int().nonnegative();
const uid = z.string().regex(LIFECYCLE_UID);
const token = z.string().regex(PRINCIPAL_TOKEN);

export const SessionRow = z.strictObject({
  sessionId: z.string().regex(ID_TOKEN),
  endpoint: z.string().refine(isEndpointName),
  serving: z.strictObject({ instanceId: uid, epoch: count }),
  holder: z.strictObject({ owner: token, actor: token, lifecycleUid: uid }),
  /** The credentials of both sides, and which of them are known to be revoked. */
  credentials: z.strictObject({ holder: z.string(), serving: z.string() }),
  revoked: z.strictObject({ holder: z.boolean(), serving: z.boolean() }),
  state: z.enum(["issuing", "active", "closed", "expired", "superseded", "retired"]),
  /** Unix seconds. */
  exp: count,
  /** The signature of the `SessionGrant` that opened the session. */
  grantSig: z.string().min(1).max(512),
});
export type SessionRow = z.infer<typeof SessionRow>;

/** The fields of a `SessionGrant` that the token exchange checks. `sig` must equal the row's `grantSig`. */
export const PresentedGrant = z.looseObject({
  endpoint: z.string().refine(isEndpointName),
  sessionId: z.string().regex(ID_TOKEN),
  epoch: count,
  sig: z.string().min(1).max(512),
});
export type PresentedGrant = z.infer<typeof PresentedGrant>;

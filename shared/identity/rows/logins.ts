/** Ledger rows that tie an endpoint instance's credential to the actor that hosts it (§13.1). */
import { z } from "zod";
import { COMMAND_TOKEN, LIFECYCLE_UID, USER_NKEY } from "../../core/contract/grammar.ts";
import { isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { LifecycleRef } from "./runs.ts";

/** Everything that an instance's JWT is minted from. */
export const InstanceLogin = z.strictObject({
  endpoint: z.string().refine(isEndpointName),
  instanceId: z.string().regex(LIFECYCLE_UID),
  epoch: z.int().positive(),
  commands: z.array(z.string().regex(COMMAND_TOKEN)),
  userKey: z.string().regex(USER_NKEY),
  inboxNonce: z.string(),
  /** Unix seconds. */
  expires: z.int().positive(),
  /** The actor that registered the instance, or the instance itself if its authority needs no host. */
  host: LifecycleRef,
});
export type InstanceLogin = z.infer<typeof InstanceLogin>;

/** The instance's latest credential. */
export const InstanceLoginRow = InstanceLogin.extend({
  v: z.literal(1),
  /** The host's root credential. If that is replaced, the instance's credential becomes invalid. */
  hostCredentialId: z.string(),
  /** Latest expiry (Unix seconds) of the JWTs for `userKey` that bypass the auth callout, or 0 if there are none. */
  directExpires: z.int().nonnegative(),
});
export type InstanceLoginRow = z.infer<typeof InstanceLoginRow>;

/** Keys in the auth bucket. The `hosted` and `owned` rows are indexes and have no content. */
export const loginKey = {
  instance: (instanceId: string) => `eplogin.instance.${instanceId}`,
  hosted: (hostUid: string, instanceId: string) => `eplogin.host.${hostUid}.${instanceId}`,
  owned: (family: string, owner: string, instanceId: string) => `eplogin.owner.${family}.${owner}.${instanceId}`,
} as const;

/** Creates the secret of a caller that may only use its A2A publications. */
import { createHash } from "node:crypto";
import { readCallerKey, recordCallerSecret } from "../../shared/a2a/client.ts";
import { actorSecretFor, newRestrictedSecret } from "../../shared/a2a/restricted-secret.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import { secretFingerprint } from "../../shared/identity/contract/secret-fingerprint.ts";
import type { Target } from "../core/connection/target.ts";
import { asOperator } from "./publication-store.ts";

/** `secretDigest` is for the auth service's `actor-grant`. The caller's bearer token is `OWNER.ACTOR.${secret}`. */
export type CallerSecret = { readonly secret: string; readonly secretDigest: string };

export const newCallerSecret = (target: Target): Promise<CallerSecret> => asOperator(target, callerSecretVia);

/** `call` must be the operator's. */
export async function callerSecretVia(call: Call): Promise<CallerSecret> {
  const secret = newRestrictedSecret();
  const actorSecret = actorSecretFor(await readCallerKey(call), secret);
  const secretDigest = createHash("sha256").update(actorSecret).digest("hex");
  // This lets a restore keep the secret.
  await recordCallerSecret(call, secretFingerprint(secretDigest));
  return { secret, secretDigest };
}

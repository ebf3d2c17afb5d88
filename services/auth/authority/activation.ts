/**
 * Builds the request that activates a lifecycle, making it the actor's current one (§13.1).
 *
 * The operation ID and digest depend only on the lifecycle's identity. Enrolment, retries, the chat sweep and
 * retirement therefore all run the same operation, from any process.
 */
import type { ActivationRequest } from "../../../shared/identity/server/lifecycle/activation.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import type { AuthorityDeps } from "./dependencies.ts";

/** `by` is `enrol` for an actor and `chat` for a chat session. */
export function activationRequestFor(
  { managerInstance, now, random }: Pick<AuthorityDeps, "managerInstance" | "now" | "random">,
  by: "enrol" | "chat",
  who: Principal,
  uid: string,
): ActivationRequest {
  return {
    opId: `${by}-${uid}`,
    principal: who,
    requestDigest: canonicalDigest({ principal: dotForm(who), uid }),
    managerInstance,
    uid,
    now: now(),
    random,
  };
}

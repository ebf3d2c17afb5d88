/** Declares guarded and priced commands, and the endpoints that guard them. */
import { type Json, canonicalDigest } from "../../core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import type { ClusterDeclaration } from "../../endpoints/contract/schema/declare.ts";
import { GovernedTrait, type TraitAttachment, declaredTraits } from "../../endpoints/contract/schema/traits.ts";
import { type ArgumentLimits, GUARD_CLUSTER, type GuardAnswer, type GuardRequest } from "../contract/guards.ts";
import type { DeclaredTrait } from "../contract/traits.ts";
import { type CallContext, type HandlerTable, handlersOf } from "../../endpoints/server/handlers.ts";
import { compileUserContract } from "../../endpoints/server/user-schema/contract.ts";
import { type ArtifactKey, keyIdOf, signArtifact } from "../client/artifacts.ts";

/**
 * The trait of a command that runs only if this guard allows it within `timeoutMs` (default: 5,000).
 * @see docs/services/guards.md#try-it
 */
export function guardedBy(endpoint: string, { timeoutMs }: { readonly timeoutMs?: number } = {}): TraitAttachment {
  return { urn: GovernedTrait.Guarded, value: timeoutMs === undefined ? { endpoint } : { endpoint, timeoutMs } };
}

/**
 * The trait of an action that runs only once it is paid for. Cotal does not interpret the price.
 * @see docs/services/receipts.md#try-it
 */
export const priced = (price: Json): TraitAttachment => ({ urn: GovernedTrait.Priced, value: price });

/**
 * Lists the guards and prices in a contract, so that they can be signed before it is deployed.
 * @example
 * for (const trait of governedTraits("com.example.shop", [cluster])) await traitsOf(operator).sign(trait, key);
 */
export const governedTraits = (endpoint: string, clusters: readonly ClusterDeclaration[]): DeclaredTrait[] =>
  [...compileUserContract(clusters).commands.values()].flatMap((command) => declaredTraits(endpoint, command));

/** A guard's answer. `limits` narrows the arguments of a command that is allowed or held. */
export type GuardDecision = Omit<GuardAnswer, "obligations"> & { readonly limits?: ArgumentLimits };

/**
 * Returns the `clusters` and `handlers` of a guard, for `hostEndpoint`. If `decide` throws, the command is denied.
 * `call.from` is the actor that hosts the guarded command. `key` signs limits, and must be a trust anchor with the
 * role `obligations`.
 * @see docs/services/guards.md#try-it
 */
export function defineGuard(
  decide: (request: GuardRequest, call: CallContext) => GuardDecision | Promise<GuardDecision>,
  { key }: { readonly key?: ArtifactKey } = {},
): { readonly clusters: readonly ClusterDeclaration[]; readonly handlers: HandlerTable } {
  const handlers = handlersOf(GUARD_CLUSTER, {
    decide: async (request, call) => {
      const terms = { space: request.space, requestDigest: canonicalDigest(request) };
      const { limits, ...answer } = await decide(request, call);
      if (limits === undefined) return answer;
      if (key === undefined) throw notExecuted(ErrorCode.FailedPrecondition, "defineGuard needs a key to sign limits");
      return { ...answer, obligations: signArtifact({ ...terms, limits, keyId: keyIdOf(key.publicKey) }, key) };
    },
  });
  return { clusters: [GUARD_CLUSTER], handlers };
}

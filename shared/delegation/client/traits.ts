/** Signs and checks governed traits: the guards and prices on commands, which the operator must sign. */
import { type DeclaredTrait, TRAIT_CLUSTER, type TraitStatus } from "../contract/traits.ts";
import { type ArtifactKey, keyIdOf, signArtifact } from "./artifacts.ts";
import { type Call, callBuiltin } from "../../endpoints/client/caller.ts";

/** The guards and prices of a space's commands. All methods but `check` are for the operator only. */
export type Traits = {
  /** Lists the governed traits in an endpoint's latest contract. */
  readonly list: (endpoint: string) => Promise<TraitStatus[]>;
  /** Signs the trait, so that this version of the command can run. Undoes an earlier `release`. */
  readonly sign: (trait: DeclaredTrait, key: ArtifactKey) => Promise<void>;
  /** Lets the endpoint register without the trait, or with another value. */
  readonly release: (trait: DeclaredTrait, key: ArtifactKey) => Promise<void>;
  /** Throws unless the trait has a valid signature now. */
  readonly check: (trait: DeclaredTrait) => Promise<void>;
};

/**
 * Returns the API for governed traits.
 * @example const traits = await traitsOf(operator).list("com.example.shop");
 */
export function traitsOf({ call, me }: { readonly call: Call; readonly me: { readonly space: string } }): Traits {
  const add = async ({ endpoint, command, traitUrn, value }: DeclaredTrait, terms: object, key: ArtifactKey) => {
    const body = { space: me.space, endpoint, command, traitUrn, value, ...terms, keyId: keyIdOf(key.publicKey) };
    await callBuiltin(call, TRAIT_CLUSTER, "trait-add", signArtifact(body, key));
  };
  return {
    list: (endpoint) => callBuiltin(call, TRAIT_CLUSTER, "traits", { endpoint }),
    sign: (trait, key) => add(trait, { contractDigest: trait.contractDigest }, key),
    release: (trait, key) => add(trait, { release: true }, key),
    check: async ({ endpoint, command, contractDigest, traitUrn, value }) => {
      await callBuiltin(call, TRAIT_CLUSTER, "trait-check", { endpoint, command, contractDigest, traitUrn, value });
    },
  };
}

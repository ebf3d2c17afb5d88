/** Contract of the provisioner commands that store and verify the signatures of governed traits (§13.7). */
import { z } from "zod";
import { defineBuiltinCluster, read } from "../../endpoints/contract/builtin.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { GovernedAttachment } from "../../endpoints/contract/schema/traits.ts";

/** Allows a later registration to drop a trait that has this value, or to change the value. */
export const TraitRelease = GovernedAttachment.omit({ contractDigest: true }).extend({ release: z.literal(true) });
export type TraitRelease = z.infer<typeof TraitRelease>;

export const TraitStatement = z.union([GovernedAttachment, TraitRelease]);
export type TraitStatement = z.infer<typeof TraitStatement>;

/** A guard or price (a governed trait) on one version of a command. The operator must sign it. */
export const DeclaredTrait = GovernedAttachment.omit({ space: true, keyId: true, sig: true });
/** A governed trait of one version of a command. */
export type DeclaredTrait = z.infer<typeof DeclaredTrait>;

export const TraitStatus = DeclaredTrait.extend({
  /** Why the command cannot run. Absent if the trait has a valid signature. */
  problem: z.string().optional(),
  /** Whether the next registration may drop or change it. */
  released: z.boolean(),
});
/** A registered trait and the state of its signature. */
export type TraitStatus = z.infer<typeof TraitStatus>;

export const TRAIT_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Provisioner,
  urn: "ai.cotal.traits.v1",
  revision: 1,
  commands: [
    read("traits", DeclaredTrait.pick({ endpoint: true }), z.array(TraitStatus), { callers: ["operator"] }),
    // Fails unless the trait has a valid signature.
    {
      name: "trait-check",
      class: "ephemeral",
      effect: "read",
      input: DeclaredTrait,
      callers: ["cap:serve", "operator"],
    },
    { name: "trait-add", class: "ephemeral", effect: "write", input: TraitStatement, callers: ["operator"] },
  ],
});

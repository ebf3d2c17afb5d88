/** Compiles the contract of a user's endpoint. */
import { isDeepStrictEqual } from "node:util";
import { schemaClosure } from "../../protocol/contract/closure.ts";
import { type Contract, compileContract } from "../../protocol/contract/contract.ts";
import type { ClusterDeclaration } from "../../protocol/contract/declare.ts";
import { type Validators, createValidators } from "../../protocol/contract/validators.ts";
import { permissiveSchema, standardSchema } from "./publish.ts";

/**
 * Zod's standard JSON Schema can reject values that the Zod schema accepts, as with `z.coerce`. The provisioner
 * validates a `journal` command's input (`isSubmitted`) with the published schema alone, so that input is published in
 * a permissive form. Every other schema keeps its standard form. If the two forms differ, the schema is listed as
 * approximate, and callers do not validate against it.
 */
export function compileUserContract(
  clusters: readonly ClusterDeclaration[],
  validators: Validators = createValidators(),
): Contract {
  const approximate = new Set<string>();
  const contract = compileContract(clusters, validators, (schema, isSubmitted) => {
    const [standard, permissive] = [standardSchema(schema), permissiveSchema(schema)];
    const closure = schemaClosure(isSubmitted ? permissive : standard);
    if (!isSubmitted && !isDeepStrictEqual(standard, permissive)) approximate.add(closure.digest);
    return closure;
  });
  return {
    ...contract,
    commands: new Map([...contract.commands].map(([name, command]) => [name, { ...command, isUserDefined: true }])),
    ...(approximate.size > 0 && { approximateSchemas: [...approximate] }),
  };
}

/** Compiles the contract of a user's endpoint. */
import { isDeepStrictEqual } from "node:util";
import { schemaClosure } from "../../contract/schema/closure.ts";
import { type Contract, compileContract } from "../../contract/schema/contract.ts";
import type { ClusterDeclaration } from "../../contract/schema/declare.ts";
import { type Validators, createValidators } from "../../contract/schema/validators.ts";
import { permissiveSchema, standardSchema } from "./publish.ts";

/**
 * Publishes each Zod schema as JSON Schema, in one of two forms. The standard form can reject values that the Zod
 * schema accepts, as with `z.coerce`. The permissive form accepts them all.
 * - A `journal` command's input (`isSubmitted`) gets the permissive form, because the provisioner validates it with the
 *   published schema alone.
 * - Every other schema gets the standard form. If that differs from its permissive form, it is listed in
 *   `approximateSchemas`, and callers do not validate against it.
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

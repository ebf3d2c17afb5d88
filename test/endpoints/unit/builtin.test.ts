import { expect, test } from "vitest";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { BUILTIN_CLUSTERS, isBuiltinEndpoint, builtinContract } from "../../../shared/profiles/builtin-contracts.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";

test.each(Object.values<string>(EndpointName).filter(isBuiltinEndpoint))(
  "every schema of %s compiles within its budget",
  (name) => {
    const validators = createValidators();
    const { schemas } = builtinContract(name);
    expect(schemas.size).toBeGreaterThan(0);
    for (const schema of schemas.values()) expect(() => validators.of(schema)).not.toThrow();
  },
);

test("a command that is compiled on first use equals the one in the whole contract", () => {
  const whole = compileContract(BUILTIN_CLUSTERS.filter(({ endpoint }) => endpoint === "manager"));
  const lazy = builtinContract("manager");
  expect([...lazy.commands.keys()]).toEqual([...whole.commands.keys()]);
  for (const [name, { document, contractDigest, cluster }] of whole.commands) {
    expect({ ...lazy.commands.get(name)?.document }).toEqual(document);
    expect(lazy.commands.get(name)).toMatchObject({ contractDigest, cluster });
  }
  expect(lazy.clusterDigests).toEqual(whole.clusterDigests);
});

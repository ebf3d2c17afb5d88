import { expect, test } from "vitest";
import { isBuiltinEndpoint, builtinContract } from "../../../shared/profiles/builtin-contracts.ts";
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

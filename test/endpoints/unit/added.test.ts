import { expect, test } from "vitest";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import {
  addBuiltinEndpoint,
  builtinDigests,
  explainMismatch,
} from "../../../shared/endpoints/client/builtin-digests.ts";
import { read } from "../../../shared/endpoints/contract/builtin.ts";
import { added, addedFields } from "../../../shared/endpoints/contract/schema/added.ts";
import { clusterChanges } from "../../../services/provisioner/endpoints/compatibility.ts";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { zodClosure, zodSchema } from "../../../shared/endpoints/contract/schema/zod-schema.ts";
import { checkDigests } from "../../../shared/endpoints/contract/wire/check-contract.ts";
import type { RequestFrame } from "../../../shared/endpoints/contract/wire/read-envelope.ts";
import { servedCommands } from "../../../shared/endpoints/server/command-table.ts";
import { BUILTIN_CLUSTERS } from "../../../shared/profiles/builtin-contracts.ts";

const first = z.strictObject({ name: z.string() });
const second = first.extend({ colour: added(2, z.string()) });
const third = second.extend({ data: added(3, z.json()), size: added(3, z.int()) });
const clusterAt = (revision: number, input: z.ZodType) => ({
  urn: "ai.cotal.growing.v1",
  revision,
  commands: [read("grow", input, z.null(), { callers: [] })],
});
const contracts = [first, second, third].map((input, index) => compileContract([clusterAt(index + 1, input)]));
addBuiltinEndpoint("serving", clusterAt(3, third));

test.each([
  [{ name: "a", size: undefined }, first, [true, true, true]],
  [{ name: "a", colour: "red" }, second, [false, true, true]],
  [{ name: "a", colour: "red", size: 1 }, third, [false, false, true]],
])("a request with %j is accepted by exactly the revisions that know its arguments", (args, schema, expected) => {
  const digests = builtinDigests("serving", "grow", args);
  expect(digests?.inputDigest).toBe(zodClosure(schema).digest);
  const accepted = contracts.map((contract) => {
    const served = servedCommands(contract, { grow: () => null }, false).get("grow");
    try {
      if (served !== undefined) checkDigests({ op: { command: "grow", ...digests } } as RequestFrame, served.contract);
      return true;
    } catch {
      return false;
    }
  });
  expect(accepted).toEqual(expected);
});

test("a rejected digest becomes advice to upgrade only if the request has an added argument", () => {
  const mismatch = notExecuted(ErrorCode.ContractMismatch, "op.inputDigest does not match the served contract");
  expect(explainMismatch(mismatch, "serving", "grow", { name: "a" })).toBe(mismatch);
  expect(explainMismatch(mismatch, "serving", "grow", { name: "a", size: 1 })).toMatchObject({
    code: "contract-mismatch",
    outcome: "not-executed",
    next: "upgrade the daemon, or omit size",
  });
});

test("a revision with added arguments can be registered over an earlier one", () => {
  const [oldest, ...later] = contracts.flatMap(({ clusters, schemas }) =>
    clusters.map(({ document }) => ({
      document,
      schema: (digest: string) => schemas.get(digest) ?? zodClosure(undefined),
    })),
  );
  expect(later.map((revision) => oldest && clusterChanges(oldest, revision))).toEqual([[], []]);
});

test("the published default of an added argument means that it is absent", () => {
  expect(zodSchema(second)).toMatchObject({ properties: { colour: { default: null } }, required: ["name"] });
  expect(second.parse({ name: "a", colour: null })).toEqual({ name: "a" });
});

// An older manager would ignore an unknown field of a loose input, or of a command that is forwarded with `onAgent`.
test("built-in commands add arguments only where no older daemon ignores them, in a revision that exists", () => {
  const misused = BUILTIN_CLUSTERS.flatMap(({ revision, commands }) =>
    commands.filter((command) =>
      addedFields(command.input).some(
        (field) =>
          field.revision > revision ||
          "onAgent" in command ||
          !Object.entries(zodSchema(command.input ?? z.null())).some(
            ([keyword, value]) => keyword === "additionalProperties" && value === false,
          ),
      ),
    ),
  );
  expect(misused.map(({ name }) => name)).toEqual([]);
});

/** A contract that cannot be honoured is rejected before the first request. */
import { describe, expect, test } from "vitest";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import type { ClusterDeclaration, CommandDeclaration } from "../../../shared/endpoints/contract/schema/declare.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { servedCommands } from "../../../shared/endpoints/server/command-table.ts";
import { MODES } from "../support/endpoint-subjects.ts";
import { refusal } from "../../support/refusal.ts";

const validators = createValidators();
const run: CommandDeclaration = { name: "run", class: "ephemeral", effect: "write" };
const handle = () => Promise.resolve(undefined);
const clusterOf = (over: Partial<CommandDeclaration>): ClusterDeclaration => ({
  urn: "com.acme.job.v1",
  revision: 1,
  commands: [{ ...run, ...over }],
});
const served = (over: Partial<CommandDeclaration>, checksTargets = true) =>
  servedCommands(compileContract([clusterOf(over)], validators), { run: handle }, checksTargets);

function expectUnservable(over: Partial<CommandDeclaration>, words: string, checksTargets = true): void {
  const error = refusal(() => served(over, checksTargets));
  expect([error.code, error.outcome, error.message]).toEqual([
    "failed-precondition",
    "not-executed",
    expect.stringContaining(words),
  ]);
}

describe("the command table", () => {
  test("maps a valid command to its handler and request rules", () => {
    const { inputDigest, outputDigest } =
      compileContract([clusterOf({ modes: ["self"] })], validators).commands.get("run")?.document ?? {};
    expect(served({ modes: ["self"] }).get("run")).toMatchObject({
      contract: { class: "ephemeral", modes: ["self"], action: false, inputDigest, outputDigest },
      handle,
    });
  });

  test.each(["ai.cotal.guarded", "ai.cotal.priced"])(
    "PA.11 rejects a command with %s if its handler does not enforce it",
    (urn) => {
      expectUnservable({ traits: [{ urn, value: 1 }] }, urn);
      expectUnservable(
        {
          traits: [
            { urn: "com.acme.free", value: 1 },
            { urn, value: null },
          ],
        },
        urn,
      );
      expect(served({ traits: [{ urn: "com.acme.free", value: 1 }] }).size).toBe(1);
    },
  );

  test("W133.03 keeps the class of a journal command, so that a call to it is rejected", () => {
    const admissionCeiling = { maxBytes: 1, maxDepth: 1, maxItems: 1 };
    expect(served({ class: "journal", admissionCeiling }).get("run")?.contract.class).toBe("journal");
  });

  const foreign = MODES.filter((mode) => mode !== "self");
  test.each(foreign)("W132.09 target mode %s requires a target check", (mode) => {
    expect(served({ modes: [mode] }).size).toBe(1);
    expectUnservable({ modes: [mode] }, "target", false);
    expectUnservable({ modes: ["self", mode] }, "target", false);
  });

  test("W132.09 a self target requires no target check", () => {
    expect(served({ modes: ["self"] }, false).size).toBe(1);
  });

  test("rejects a command without a handler and a handler without a command", () => {
    const contract = compileContract([clusterOf({})], validators);
    for (const handlers of [{}, { run: handle, walk: handle }, { constructor: handle }]) {
      expect(refusal(() => servedCommands(contract, handlers, true)).code).toBe("failed-precondition");
    }
  });
});

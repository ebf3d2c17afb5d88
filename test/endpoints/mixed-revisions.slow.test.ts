/** While two revisions of a service run, callers without retries can use everything that the newer one has. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { ENDPOINT_TOOLS } from "../../shared/mcp/endpoint-tools.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { type WorkflowSpace, startWorkflowSpace } from "../support/workflows/workflow-space.ts";
import { createLedgerService } from "./support/ledger-service.ts";

const ROUNDS = 3;
const text = "hello";
const CALLS = [
  ["added", { text }],
  ["tag", { text }],
  ["tag", { text, colour: "red" }],
] as const;

let space: WorkflowSpace;

beforeAll(async () => {
  space = await startWorkflowSpace("workflow");
});
afterAll(() => space.stop());

async function startBoth() {
  const service = await createLedgerService(space);
  for (const revision of [1, 1, 2, 1]) await service.start({ revision });
  return service;
}

test("runs", async () => {
  const service = await startBoth();
  const runs = runsOf(await service.caller());
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const [command, args] of [...CALLS, ["added-job", { text }]]) {
      const { runId } = await runs.start({ source: service.program(command, args) });
      const { output, error } = await runs.result(runId);
      expect([output, error]).toEqual([{ text }, undefined]);
    }
  }
  expect(service.executed).toHaveLength(ROUNDS * 4);
});

test("the SDK", async () => {
  const { endpoint, caller, executed } = await startBoth();
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const [command, args] of CALLS) {
      const { endpoints } = await caller();
      const results = await Promise.all([1, 2, 3].map(() => endpoints.call(endpoint, command, args)));
      expect(results.map(({ data }) => data)).toEqual([{ text }, { text }, { text }]);
    }
  }
  await expect((await caller()).endpoints.call(endpoint, "absent", {})).rejects.toMatchObject({ code: "not-found" });
  expect(executed).toHaveLength(ROUNDS * CALLS.length * 3);
});

test("the CLI", async () => {
  const { endpoint, caller, executed } = await startBoth();
  const as = ["--as", (await caller()).me.principal.actor];
  for (let round = 0; round < ROUNDS; round += 1) {
    expect((await space.run("describe", endpoint, ...as)).out).toContain("revision 2");
    for (const [command, args] of CALLS)
      await space.json("call", endpoint, command, "--args", JSON.stringify(args), ...as);
  }
  expect(executed).toHaveLength(ROUNDS * CALLS.length);
});

test("MCP tools", async () => {
  const { endpoint, caller } = await startBoth();
  const use = async (name: string, input: object) => {
    const context = { session: await caller(), signal: new AbortController().signal };
    return ENDPOINT_TOOLS.find((tool) => tool.name === name)?.run({ endpoint, ...input }, context);
  };
  for (let round = 0; round < ROUNDS; round += 1) {
    expect(await use("cotal_describe", {})).toContain("added");
    for (const command of ["added", "added-job"])
      expect(await use("cotal_invoke", { command, args: JSON.stringify({ text }) })).toContain(text);
  }
});

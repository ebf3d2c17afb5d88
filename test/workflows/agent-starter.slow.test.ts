/** A managed agent gains no rights over personas or other agents by starting a run. */
import { globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { agentsOf } from "../../exports/source/agents.ts";
import { managedAgent } from "../../shared/identity/client/managed-agent.ts";
import { connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { personaText } from "../support/spaces/managed-space.ts";
import { startWorkflowSpace } from "../support/workflows/workflow-space.ts";

const source = `
  const outcomes = [];
  for (const [command, args] of entries(cotal.input)) {
    try {
      await cotal.call("manager", command, args, { name: "change" });
      outcomes.push("ok");
    } catch (error) { outcomes.push(error.kind); }
  }
  cotal.output(outcomes);`;

test("a run may change personas, land changes and use other runs' agents only if its starter may", async () => {
  const space = await startWorkflowSpace("manager", "workflow");
  onTestFinished(space.stop);
  const agents = agentsOf(space.session);
  writeFileSync(join(space.folder, "lead.md"), personaText("agent: scripted", "capabilities: [spawn, run]"));
  await agents.spawn({ persona: "lead" });
  const [accessFile] = globSync(join(space.state, "spaces/main/managed/agents/*/access.json"));
  const lead = await connect(managedAgent(accessFile));
  onTestFinished(() => lead.close());
  const run = await space.startRun('await spawn("coder"); await sleep("1d", { name: "rest" });');
  await space.untilPending(run, "rest");
  const [coder] = (await agents.list({ run })).agents;
  const input = {
    "persona-set": { name: "mine", text: personaText("agent: scripted") },
    control: { agent: { name: coder?.name ?? "" }, action: "pause" },
    "spawn-custom": { persona: "own", definition: { text: personaText("agent: scripted"), save: false } },
  };
  for (const [runs, outcome] of [
    [runsOf(lead), "permission-denied"],
    [space.runs, "ok"],
  ] as const) {
    const { runId } = await runs.start({ source, input });
    expect(await runs.result(runId)).toMatchObject({ output: [outcome, outcome, outcome] });
  }

  const personal = await runsOf(lead).start({ source: "await participant();" });
  expect((await runsOf(lead).result(personal.runId)).error).toMatchObject({
    code: "L4000",
    message: expect.stringContaining("a managed agent started it"),
  });

  // The worktree does not exist, so `not-found` shows that a request was allowed.
  const worktree = { worktree: "missing", run };
  const change = { worktree: "missing", base: "0".repeat(40), commit: "1".repeat(40) };
  const uses = { diff: worktree, land: { change }, patch: { change }, "worktree-remove": worktree };
  for (const [runs, outcome] of [
    [runsOf(lead), "permission-denied"],
    [space.runs, "not-found"],
  ] as const) {
    const { runId } = await runs.start({ source, input: uses });
    expect(await runs.result(runId)).toMatchObject({ output: [outcome, outcome, outcome, outcome] });
  }
});

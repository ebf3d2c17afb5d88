/** The standard's further ways to spawn an agent, on a real manager. */
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { agentsOf } from "../../../shared/client/agents/agents.ts";
import { personaText } from "../../support/managed-space.ts";
import type { TestHost } from "../../support/workflow-host.ts";
import { type WorkflowSpace, startWorkflowSpace } from "../../support/workflow-space.ts";

vi.setConfig({ testTimeout: 120_000 });

const AGENT = join(import.meta.dirname, "../../support/reporting-agent.mjs");

let space: WorkflowSpace;
let opened: TestHost;

beforeAll(async () => {
  space = await startWorkflowSpace("manager");
  opened = await space.openHost();
}, 120_000);

afterAll(() => space.stop());

/** Restarts the host while the run is at its checkpoint `pause`, and returns the run's result. */
async function finishAfterRestart(runId: string) {
  await space.untilPending(runId, "pause");
  await opened.close();
  opened = await space.openHost();
  await space.runs.answer(runId);
  return space.runs.result(runId);
}

test("cwd moves an agent only within its persona's directory, and only if its settings keep their meaning", async () => {
  const root = join(realpathSync(space.folder), "project");
  mkdirSync(join(root, "app"), { recursive: true });
  symlinkSync(space.folder, join(root, "link"));
  const command = `command: ${JSON.stringify([process.execPath, AGENT])}`;
  for (const [name, ...fields] of [
    ["movable", command],
    ["relative", "command: [node, agent.js]"],
    ["ruled", command, "permissionRules: [{ decision: deny, path: app/** }]"],
  ]) {
    writeFileSync(join(space.folder, `${name}.md`), personaText(`cwd: ${root}`, ...fields));
  }
  const [manager] = (await agentsOf(space.session).managers()).managers;
  const source = `
    const placement = { endpoint: "manager", instanceId: "${manager?.instanceId}" };
    const outcomes = [];
    for (const [persona, cwd] of cotal.input) {
      try {
        const agent = await spawn(persona, { cwd, placement, runtime: "pty" });
        outcomes.push((await turn(agent, { name: "where" })).note.split("\\n")[0]);
      } catch (error) { outcomes.push(error.code + " " + error.kind); }
    }
    await checkpoint("pause", "Go on?");
    cotal.output(outcomes);`;
  const rows = [
    ["movable", `${root}/app`, `${root}/app`],
    ["movable", `${root}/..`, "L4000 failed-precondition"],
    ["movable", `${root}/link`, "L4000 failed-precondition"],
    ["movable", `${root}/missing`, "L4000 failed-precondition"],
    ["relative", `${root}/app`, "L4000 permission-denied"],
    ["ruled", `${root}/app`, "L4000 permission-denied"],
    ["ruled", root, root],
  ];
  const { runId } = await space.runs.start({ source, input: rows });
  expect(await finishAfterRestart(runId)).toMatchObject({ output: rows.map((row) => row[2]) });
});

/** Runs a sample program on a real space, and checks that faults changed neither its result nor its effects. */
import { expect } from "vitest";
import { agentsOf } from "../../../exports/source/agents.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import { until } from "../../support/until.ts";
import type { SampleProgram } from "./workflow-programs.ts";
import type { WorkflowSpace } from "../../support/workflows/workflow-space.ts";

/** Plays the person, without needing a workflow host. */
export async function approveWhenAsked(
  { session }: Pick<WorkflowSpace, "session">,
  runId: string,
  limitMs = 120_000,
): Promise<void> {
  const approvals = approvalsOf(session);
  await until(
    "the run asks for approval",
    async () => {
      const asked = (await approvals.list()).find(({ approval }) => approval?.source === `run ${runId}`);
      return asked !== undefined && (await approvals.approve(asked)).state === "resumed";
    },
    limitMs,
  );
}

export async function expectSampleResult(space: WorkflowSpace, sample: SampleProgram, runId: string): Promise<void> {
  expect(await space.runs.result(runId)).toMatchObject({ state: "completed", output: sample.output });
  await space.untilState(runId, "completed");
  const { steps } = await space.runs.steps(runId, { limit: 1000 });
  const count = (...kinds: string[]): number => steps.filter(({ kind }) => kinds.includes(kind)).length;
  const isRun = (id: string): boolean => id.endsWith(runActor(runId));

  const posts = (await space.session.history("general")).filter(({ from }) => isRun(from.id));
  expect(posts).toHaveLength(count("post"));

  // A pending read may be sent again, but never once the next step has begun.
  const requestIds = space.calls.filter(({ from }) => isRun(from)).map(({ requestId }) => requestId);
  expect(requestIds.filter((id, index) => id !== requestIds[index - 1])).toHaveLength(count("call"));

  if (sample.needs !== "agents") return;
  const { agents } = await agentsOf(space.session).list({ run: runId, ended: true });
  expect(agents.map(({ state }) => state)).toEqual(Array.from({ length: count("spawn") }, () => "stopped"));
  expect(agents.reduce((sum, { turns }) => sum + turns, 0)).toBe(count("turn", "ask"));
}

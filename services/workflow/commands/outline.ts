/** Tells the operator what a run has waited for, and when. It gives no step's input or result. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import { answerOf } from "../../../shared/workflows/contract/answers.ts";
import {
  MAX_OUTLINE_STEPS,
  type OutlineArgs,
  type OutlineStep,
  type RunOutline,
} from "../../../shared/workflows/contract/outline.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { summariseRun } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { runNotFound } from "../store/run-table.ts";
import { readStepsWithoutInputs } from "./inspect.ts";
import { readSuccessor } from "./task-forks.ts";

export async function outlineRun(host: HostContext, args: OutlineArgs): Promise<RunOutline> {
  const runId = args.runId ?? (await runOfActor(host, args.actor ?? ""));
  const row = await host.table.read(runId);
  if (row === undefined) throw runNotFound(runId);
  // A fork begins with copies of earlier steps.
  const own = (await readStepsWithoutInputs(host, row)).filter(
    ({ startedAt }) => row.forkedFrom === undefined || startedAt >= row.createdAt,
  );
  const steps = own.flatMap((step) => outlineStep(step) ?? []);
  return {
    run: { ...summariseRun(row), task: undefined },
    forkedAs: await readSuccessor(host, runId),
    a2aTask: row.a2aTask,
    steps: steps.slice(0, MAX_OUTLINE_STEPS),
    omitted: Math.max(0, steps.length - MAX_OUTLINE_STEPS),
  };
}

function outlineStep(step: RunStep): OutlineStep | undefined {
  const { kind, name, state, startedAt, endedAt, child, agent } = step;
  const common = { name, state, startedAt, endedAt };
  if (kind === "checkpoint") return { kind, ...common, ...answerOf(step) };
  if (kind === "turn" || kind === "ask") return { kind: "turn", ...common, agent };
  return child === undefined ? undefined : { kind: "child", ...common, child };
}

async function runOfActor({ table }: HostContext, actor: string): Promise<string> {
  await table.catchUp();
  const run = [...table.open(), ...table.indexed()].find(({ runId }) => runActor(runId) === actor);
  if (run !== undefined) return run.runId;
  throw notExecuted(ErrorCode.NotFound, `no stored run acts as ${actor}`, "it may have been pruned");
}

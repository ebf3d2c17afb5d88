/** A worker runs one task at a time, as a child run. It shares no state with the plan, and only exchanges signals. */
import type { PartOfPlan } from "../do/input.ts";
import { asStepError } from "../lib/errors.ts";
import { startOf } from "../lib/text.ts";
import type { Input } from "./input.ts";
import type { TaskChange } from "./tasks.ts";

/** The part of a task's input that differs from task to task. */
export type Assignment = { readonly task: string; readonly commitMessage: string; readonly partOfPlan: PartOfPlan };
/** A task that has landed has its coder's `summary`. */
export type TaskResult = TaskChange & { readonly summary?: string };

/** The project's `do.js` may be any program, so nothing about its output is certain. */
type TaskOutput = {
  landed?: unknown;
  accepted?: unknown;
  commit?: unknown;
  partOfPlan?: unknown;
  tests?: Cotal.CheckStatus | null;
  summary?: string;
} | null;

/** Such as "the child run k3x9 failed: ". The board already shows which run it was. */
const CHILD_FAILED = /^the child run \S+ failed: /;

export async function work(input: Input, topic: string): Promise<never> {
  for (let index = 0; ; index += 1) {
    const signal = await cotal.receive(topic, index, { name: "next-task" });
    if (signal.from !== run().id) continue;
    await cotal.signal("events", await runTask(input, signal.value as Assignment), { name: "result" });
  }
}

/** Only a landed commit or the user completes a task, whatever its coder says. */
async function runTask({ taskInput, taskSource }: Input, assignment: Assignment): Promise<TaskResult> {
  const { id } = assignment.partOfPlan;
  try {
    const childInput = { ...taskInput, ...assignment, pr: false };
    const output = (await cotal.child(childInput, { name: "task", source: taskSource })) as TaskOutput;
    if (output?.accepted === true && output.partOfPlan === id) {
      return { id, state: "accepted", summary: startOf(output.summary ?? "", 4100) };
    }
    assert(output?.landed === true && typeof output.commit === "string", "its run ended without landing a commit");
    assert(output.partOfPlan === id, `do.js ignored the plan, so ${output.commit} may be on another branch`);
    const { commit, tests = null, summary = "" } = output;
    return { id, state: "landed", commit, tests, summary: startOf(summary, 4100) };
  } catch (thrown) {
    const { kind, message } = asStepError(thrown);
    const reason = kind === "cancelled" ? "its run was cancelled" : message.replace(CHILD_FAILED, "");
    return { id, state: "failed", error: startOf(reason, 800) };
  }
}

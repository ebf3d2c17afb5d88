/** Runs a task again, with the same or other text. */
import type { VNode } from "preact";
import { type Result, call } from "../../../console/web/data/api.ts";
import { useStartOnce } from "../../../console/web/runs/start-once.ts";
import { DialogButton, Field, type Values } from "../../../console/web/ui/forms.tsx";
import type { TaskInput } from "../../contract/task.ts";

export function TaskAgain({ runId, program }: { runId: string; program: Result<"program"> }): VNode {
  const { task, issue, partOfPlan, earlier, attachedFiles } = program.input as TaskInput;
  const startOnce = useStartOnce(`again ${runId}`);
  const start = (values: Values): Promise<void> =>
    startOnce((key) => call("runTaskAgain", { runId, task: values("task") ?? "", key }));
  return (
    <DialogButton title="Run again" confirm="Start" onSubmit={start}>
      <p class="muted">
        A new task starts without this one's work, and with the same options
        {attachedFiles !== undefined && " and attached files"}.
        {earlier !== undefined && " It follows up the same earlier task."}
        {issue !== undefined && " If you change the text, it no longer closes this task's issue."}
        {partOfPlan !== undefined && " If you change the text, it is no longer part of the plan."}
      </p>
      <Field label="Task">
        <textarea name="task" rows={5} required defaultValue={task} />
      </Field>
    </DialogButton>
  );
}

/** The tasks of a plan, in a column for each state. */
import type { VNode } from "preact";
import type { Run } from "../../../shared/workflows/client/index.ts";
import { type PlanEdit, type PlanTask, freeId, parseIds, titleOf } from "../../contract/plan.ts";
import { runOf } from "../../../console/web/approvals/approvals.tsx";
import { type Result, call } from "../../../console/web/data/api.ts";
import { useAction, useQuery } from "../../../console/web/data/live.ts";
import { pathOf } from "../../../console/web/data/router.ts";
import "./styles/board.css";
import { Loaded, Problem } from "../../../console/web/ui/elements.tsx";
import { capitalise } from "../../../console/web/ui/format.ts";
import { DialogButton, Field } from "../../../console/web/ui/forms.tsx";
import { CurrentStage } from "./stages.tsx";
import { costText } from "../../../console/web/runs/text.ts";
import { isChange } from "./approvals.tsx";

type Task = Result<"board">["tasks"][number];
/** Undefined while the plan cannot be changed. */
type Edit = ((edit: PlanEdit) => Promise<unknown>) | undefined;

const TONES = {
  waiting: "neutral",
  working: "busy",
  "needs-you": "warn",
  landed: "good",
  accepted: "good",
  failed: "bad",
  dropped: "neutral",
};

export function Board({ run: { runId, endedAt } }: { run: Run }): VNode {
  const live = useQuery("board", { runId }, [`run:${runId}`, "approvals", "agents"]);
  const isOpen = endedAt === undefined && live.data?.phase !== "planning";
  const edit: Edit = isOpen ? (fields) => call("editPlan", { runId, ...fields }) : undefined;
  return (
    <Loaded live={live}>
      {({ summary, usage, tasks, phase, approvals }) => (
        <section class="stack plan" aria-label="Plan">
          <div class="row">
            <p class="grow" role="status">
              <strong>{summary}</strong> <span class="muted">Total cost: {costText(usage)}</span>
            </p>
            {edit && (
              <TaskDialog
                title="Add task"
                onSave={(fields) => edit({ add: [{ id: freeId(tasks.map(({ id }) => id)), ...fields }] })}
              />
            )}
          </div>
          {approvals
            .filter((item) => runOf(item)?.runId !== runId)
            .map(({ id, approval }) => (
              <p key={id} class="notice warn">
                {approval.prompt.split("\n", 1)} <a href={pathOf("approvals", id)}>Answer</a>
              </p>
            ))}
          {phase === "running" ? (
            <Columns tasks={tasks} edit={edit} />
          ) : (
            tasks.map((task) => <Card key={task.id} task={task} edit={edit} isExpanded />)
          )}
        </section>
      )}
    </Loaded>
  );
}

function Columns({ tasks, edit }: { tasks: Task[]; edit: Edit }): VNode {
  return (
    <div class="board">
      {Object.entries(TONES).map(([state, tone]) => {
        const [name, own] = [capitalise(state.replace("-", " ")), tasks.filter((task) => task.state === state)];
        return ["accepted", "dropped"].includes(state) && own.length === 0 ? null : (
          <section key={state} class={tone} aria-label={name}>
            <h3>
              {name} <span>{own.length}</span>
            </h3>
            {own.map((task) => (
              <Card key={task.id} task={task} edit={edit} />
            ))}
          </section>
        );
      })}
    </div>
  );
}

function Card({ task, edit, isExpanded = false }: { task: Task; edit: Edit; isExpanded?: boolean }): VNode {
  const { id, state, text, check, detail, usage, runs, approvals } = task;
  const action = useAction();
  const [title, run] = [titleOf(task), runs.at(-1)];
  const [status, ...output] = detail.split("\n");
  const more = [text.slice(title.length).trim(), check && `Check: ${check}`, ...output].filter(Boolean).join("\n");
  return (
    <article class={`card task ${state}`} aria-label={`Task ${id}`}>
      <strong>{run === undefined ? title : <a href={pathOf("runs", run)}>{title}</a>}</strong>
      <small>
        {[id, state === "dropped" && state, usage && `cost: ${costText(usage)}`].filter(Boolean).join(" · ")}
      </small>
      {status && <p class="status">{status}</p>}
      {state === "working" && run !== undefined && <CurrentStage runId={run} />}
      {more &&
        (isExpanded ? (
          <p>{more}</p>
        ) : (
          <details>
            <summary>Details</summary>
            <p>{more}</p>
          </details>
        ))}
      {approvals.map((item) => (
        <a key={item.id} href={pathOf("approvals", item.id)}>
          {isChange(item) ? "Review the change" : "Answer"}
        </a>
      ))}
      {edit && ["waiting", "failed", "dropped"].includes(state) && (
        <div class="row">
          {state !== "waiting" && (
            <button onClick={() => action.run(() => edit({ retry: [id] }))}>
              {state === "failed" ? "Retry" : "Restore"}
            </button>
          )}
          <TaskDialog title="Edit" task={task} onSave={(fields) => edit({ change: [{ id, ...fields }] })} />
          {state === "failed" && (
            <button onClick={() => action.run(() => edit({ accept: [id] }))}>Accept without a change</button>
          )}
          {state !== "dropped" && <button onClick={() => action.run(() => edit({ drop: [id] }))}>Drop</button>}
        </div>
      )}
      <Problem error={action.error} />
    </article>
  );
}

type DialogProps = { title: string; task?: Task; onSave: (fields: Omit<PlanTask, "id">) => Promise<unknown> };

function TaskDialog({ title, task, onSave }: DialogProps): VNode {
  return (
    <DialogButton
      title={title}
      confirm={task === undefined || task.state === "waiting" ? "Save" : "Save and retry"}
      onSubmit={(value) =>
        onSave({ text: value("text") ?? "", check: value("check") ?? "", after: parseIds(value("after") ?? "") })
      }
    >
      <Field label="What to do" hint="the first line is the title">
        <textarea name="text" rows={5} required defaultValue={task?.text} />
      </Field>
      <Field label="How to check it">
        <textarea name="check" rows={2} defaultValue={task?.check} />
      </Field>
      <Field label="After" hint="the ids of the tasks that must land first">
        <input name="after" defaultValue={task?.after.join(", ")} />
      </Field>
    </DialogButton>
  );
}

/** Starts a task as `cotal do` does, in the project of the `cotal console` command. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useSaved } from "../conversations/saved.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { useAction, useQuery } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import "../styles/task.css";
import { Facts, Problem } from "../ui/elements.tsx";
import { capitalise } from "../ui/format.ts";

export function TaskBox({ me }: { me: Me }): VNode | null {
  const { data: project, error } = useQuery("project", {}, []);
  if (me.auth !== "user") return null;
  if (project !== null) return <TaskForm project={project} problem={project === undefined ? error : undefined} />;
  return (
    <p class="card muted">
      This console has no project, so it cannot start a task. Run <code>cotal console</code> in the project of a local
      space, or use <code>cotal do "TASK"</code>. With Docker Compose, use{" "}
      <code>docker compose run --rm --no-deps cli do "TASK"</code>. You can review the change here.
    </p>
  );
}

type Props = { project: NonNullable<Result<"project">> | undefined; problem: Error | undefined };

function TaskForm({ project, problem }: Props): VNode {
  // The key stays with the text, so that starting it again after a lost reply finds the same run.
  const [{ task, key }, setDraft] = useSaved("draft task", { task: "", key: "" });
  const [wantsSandbox, setSandbox] = useSaved("task sandbox", false);
  const sandbox = wantsSandbox && project?.canSandbox !== false;
  const [started, setStarted] = useState<Result<"startTask">>();
  const action = useAction();
  const setTask = (text: string): void => setDraft({ task: text, key: text && crypto.randomUUID() });
  const start = (event: Event): void => {
    event.preventDefault();
    if (task.trim() === "") return;
    action.run(async () => {
      setStarted(undefined);
      setStarted(await call("startTask", { task, key, sandbox }));
      setTask("");
    });
  };
  return (
    <form class="card stack task-box" aria-label="New task" onSubmit={start}>
      <div class="row">
        <textarea
          class="grow"
          rows={1}
          aria-label="Task"
          placeholder="Describe a task, and press Enter"
          enterkeyhint="go"
          readOnly={action.isBusy}
          value={task}
          onInput={(event) => setTask(event.currentTarget.value)}
          onKeyDown={(event) => event.key === "Enter" && !event.shiftKey && !event.isComposing && start(event)}
        />
        <button class="primary" aria-disabled={action.isBusy}>
          {action.isBusy ? "Starting…" : "Start task"}
        </button>
      </div>
      <div class="row">
        <small class="grow">
          Agents code, test and review it{project && ` in ${project.directory}`}, and you decide whether it lands.
          {!sandbox && " The coder's code runs with your rights."}
        </small>
        {project?.canSandbox && (
          <label title="Confine the agents and the tests to the task's worktree">
            <input type="checkbox" checked={sandbox} onChange={(event) => setSandbox(event.currentTarget.checked)} />
            Sandbox
          </label>
        )}
      </div>
      <Problem error={action.error ?? problem} />
      {started && <Started {...started} />}
    </form>
  );
}

function Started({ runId, plan, notes }: Result<"startTask">): VNode {
  return (
    <div class="stack started" role="status">
      <p>
        <strong>The task has started.</strong> <a href={pathOf("runs", runId)}>Follow its run</a>
      </p>
      <Facts facts={Object.fromEntries(plan.map(([name = "", value]) => [capitalise(name), value]))} />
      {notes.length > 0 && <p class="notice warn">{notes.join("\n")}</p>}
    </div>
  );
}

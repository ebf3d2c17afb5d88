/** Starts a task as `cotal do` does, in the project of the `cotal console` command or in a repository of the space. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useSaved } from "../../../../console/web/conversations/saved.ts";
import { type Me, type Result, call } from "../../../../console/web/data/api.ts";
import { useAction, useLive } from "../../../../console/web/data/live.ts";
import { pathOf } from "../../../../console/web/data/router.ts";
import { explainUsedKey } from "../../../../console/web/runs/start-once.ts";
import "../styles/task.css";
import { Facts, Problem, withCode } from "../../../../console/web/ui/elements.tsx";
import { capitalise } from "../../../../console/web/ui/format.ts";
import { type Uploaded, uploadFiles } from "./upload.ts";

/** Where a task would run. With an `obstacle`, none can start. */
export type TaskPlace = Props & { readonly obstacle?: { message: string; next?: string | undefined } | undefined };

const NO_PLACE = {
  message: "this console has no project, and finds no repository that you may work on",
  next: 'run `cotal console` in the project of a local space, or use `cotal do "TASK"`. With Docker Compose, use `docker compose run --rm --no-deps cli do "TASK"`. You can review the change here',
};

/** Returns `undefined` until that is known, and `null` in an open space, which has no tasks. */
export function useTaskPlace(me: Me): TaskPlace | null | undefined {
  const load = async (): Promise<TaskPlace> => {
    const project = await call("project", {});
    if (project !== null) return { project, obstacle: project.obstacle };
    const repositories = await call("repositories", {});
    return repositories.length > 0 ? { repositories } : { obstacle: NO_PLACE };
  };
  const { data, error } = useLive("", async () => (me.auth === "open" ? null : load()), []);
  if (error?.code === "permission-denied") return { obstacle: NO_PLACE };
  return error === undefined ? data : (data ?? { obstacle: error });
}

export function TaskBoxIn({ place: { obstacle, ...place } }: { place: TaskPlace }): VNode {
  if (obstacle === undefined) return <TaskForm {...place} />;
  return (
    <p class="card muted">
      You cannot start a coding task here: {obstacle.message}.{" "}
      {obstacle.next && withCode(`${capitalise(obstacle.next)}.`)}
    </p>
  );
}

type Props = {
  project?: NonNullable<Result<"project">> | undefined;
  /** Present if the console has no project. */
  repositories?: readonly string[];
};
type Delivery = "follow" | "pr" | "push";

type Draft = { task: string; key: string; files?: Uploaded[] };

function TaskForm({ project, repositories }: Props): VNode {
  // The key stays with the text, so that starting it again after a lost reply finds the same run.
  const [{ task, key, files = [] }, setDraft] = useSaved<Draft>("draft task", { task: "", key: "" });
  const [wantsSandbox, setSandbox] = useSaved("task sandbox", false);
  const sandbox = wantsSandbox && project?.canSandbox !== false;
  const [mode, setMode] = useState<"task" | "each" | "end">("task");
  const [savedRepository, setRepository] = useSaved("task repository", "");
  const [result, setResult] = useSaved<Delivery>("task result", "follow");
  // If the saved one is not offered now, the user must choose again.
  const only = repositories?.length === 1 && savedRepository === "" ? repositories[0] : undefined;
  const repository = repositories?.find((name) => name === savedRepository) ?? only ?? "";
  const [started, setStarted] = useState<Result<"startTask">>();
  const action = useAction();
  const setTask = (text: string, attached = files): void =>
    setDraft({ task: text, key: text && crypto.randomUUID(), ...(attached.length > 0 && { files: attached }) });
  const upload = useAction();
  const isBusy = action.isBusy || upload.isBusy;
  const attach = (event: Event, list: FileList | null | undefined): void => {
    const added = Array.from(list ?? []);
    if (added.length === 0) return;
    event.preventDefault();
    if (!isBusy) upload.run(async () => setTask(task, await uploadFiles(files, added)));
  };
  const start = (event: Event): void => {
    event.preventDefault();
    if (task.trim() === "" || isBusy) return;
    action.run(async () => {
      setStarted(undefined);
      const draft = { task, key, ...(files.length > 0 && { files }) };
      if (repositories !== undefined && repository === "") throw new Error("Choose a repository.");
      const starting =
        repositories === undefined
          ? call("startTask", { ...draft, sandbox, ...(mode !== "task" && { approve: mode }) })
          : call("startRepositoryTask", { ...draft, repository, result });
      setStarted(await explainUsedKey(starting, () => setTask(task)));
      setTask("", []);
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
          readOnly={isBusy}
          onPaste={(event) => attach(event, event.clipboardData?.files)}
          onDrop={(event) => attach(event, event.dataTransfer?.files)}
          value={task}
          onInput={(event) => setTask(event.currentTarget.value)}
          onKeyDown={(event) => event.key === "Enter" && !event.shiftKey && !event.isComposing && start(event)}
        />
        <button class="primary" aria-disabled={isBusy}>
          {action.isBusy ? "Starting…" : upload.isBusy ? "Attaching…" : "Start task"}
        </button>
      </div>
      {files.map((file) => (
        <div class="row attached" key={file.sha256}>
          <small>Attached: {file.name}</small>
          <button
            type="button"
            aria-label={`Remove ${file.name}`}
            disabled={isBusy}
            onClick={() =>
              setTask(
                task,
                files.filter((each) => each !== file),
              )
            }
          >
            Remove
          </button>
        </div>
      ))}
      <div class="row">
        <small class="grow">
          Agents code, test and review it{project && ` in ${project.directory}`}, and you decide whether it lands. Paste
          or drop a screenshot or log file to attach it.
          {!sandbox && repositories === undefined && " The agents ask before they run a command."}
        </small>
        {repositories ? (
          <>
            <select
              aria-label="Repository"
              value={repository}
              onChange={(event) => setRepository(event.currentTarget.value)}
            >
              {repository === "" && <option value="">Choose a repository</option>}
              {repositories.map((name) => (
                <option key={name} value={name}>
                  {name}
                </option>
              ))}
            </select>
            <select
              aria-label="Result"
              value={result}
              onChange={(event) => setResult(event.currentTarget.value as Delivery)}
            >
              <option value="follow">Pull request, followed until merged</option>
              <option value="pr">Pull request</option>
              <option value="push">Push to the branch</option>
            </select>
          </>
        ) : (
          <select
            aria-label="Kind of work"
            value={mode}
            onChange={(event) => setMode(event.currentTarget.value as typeof mode)}
          >
            <option value="task">One change</option>
            <option value="each">Plan, review each change</option>
            <option value="end">Plan, review at the end</option>
          </select>
        )}
        {project?.canSandbox && (
          <label title="Confine the agents and the tests to the task's worktree">
            <input type="checkbox" checked={sandbox} onChange={(event) => setSandbox(event.currentTarget.checked)} />
            Sandbox
          </label>
        )}
      </div>
      <Problem error={action.error} />
      <Problem error={upload.error} />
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

/** The stages of a task or a plan, and the controls for talking to a task's coder. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Stage, TaskProgress } from "../../cli/progress/stage.ts";
import { type Result, call } from "../../../console/web/data/api.ts";
import { type Live, useAction, useQuery } from "../../../console/web/data/live.ts";
import { FileView } from "./review/diff.tsx";
import { parseChange } from "./review/patch.ts";
import "./styles/stages.css";
import { Loaded, Problem, useNow } from "../../../console/web/ui/elements.tsx";
import { clock, duration, money } from "../../../console/web/ui/format.ts";

const MARKS = {
  running: { sign: "●", tone: "busy", label: "Running" },
  waiting: { sign: "○", tone: "warn", label: "Waiting" },
  done: { sign: "✓", tone: "good", label: "Done" },
  warning: { sign: "!", tone: "warn", label: "Warning" },
  failed: { sign: "✗", tone: "bad", label: "Failed" },
  info: { sign: "·", tone: "neutral", label: "Note" },
} as const;

const useProgress = (runId: string): Live<Result<"progress">> => useQuery("progress", { runId }, [`progress:${runId}`]);

export function Stages({ runId }: { runId: string }): VNode {
  return (
    <Loaded live={useProgress(runId)}>
      {(progress) => (
        <>
          {progress.stages.length > 0 && (
            <ol class="card stages" aria-label="Stages">
              {progress.stages.map((stage) => (
                <StageItem key={stage.key} stage={stage} />
              ))}
            </ol>
          )}
          {progress.unread !== undefined && <p class="notice warn">{progress.unread}</p>}
          <Controls runId={runId} progress={progress} />
        </>
      )}
    </Loaded>
  );
}

/** What a task is doing now, for its card on a plan's board. */
export function CurrentStage({ runId }: { runId: string }): VNode | null {
  const stage = useProgress(runId).data?.stages.findLast(({ state }) => state === "running");
  if (stage === undefined) return null;
  const latest = stage.activity?.calls.at(-1)?.title ?? stage.output?.split("\n").at(-1);
  return (
    <div class="current-stage">
      <p>{stage.text}</p>
      {latest && <small class="mono">{latest}</small>}
    </div>
  );
}

function StageItem({ stage }: { stage: Stage }): VNode {
  const { state, text, attempt, quote, detail, activity, output, notice, resetsAt, cost, startedAt, endedAt } = stage;
  const { sign, tone, label } = MARKS[state];
  return (
    <li class={tone}>
      <span class="sign" role="img" aria-label={label}>
        {sign}
      </span>
      <div class="title">
        {attempt && `${attempt}: `}
        {text}
        {resetsAt !== undefined && `, until ${clock(resetsAt)}`}
      </div>
      <small class="figures">
        {state === "running" ? <Elapsed since={startedAt} /> : endedAt !== undefined && duration(endedAt - startedAt)}
        {cost !== undefined && cost.amount > 0 && ` · ${money(cost)}`}
      </small>
      {notice && <p class="notice warn">{notice}</p>}
      {(quote ?? activity?.text) && <blockquote>{quote ?? activity?.text}</blockquote>}
      {activity !== undefined && activity.calls.length > 0 && (
        <ul class="calls mono" aria-label="Tool calls">
          {activity.calls.map((each) => (
            <li class={each.state}>
              {each.state === "failed" && "Failed: "}
              {each.title}
            </li>
          ))}
        </ul>
      )}
      {(detail ?? output) && <pre>{detail ?? output}</pre>}
    </li>
  );
}

function Elapsed({ since }: { since: number }): VNode {
  return <>{duration(useNow() - since)}</>;
}

function Controls({ runId, progress }: { runId: string; progress: TaskProgress }): VNode {
  const { canMessage, canInterrupt, canDiff } = progress;
  const [text, setText] = useState("");
  const [work, setWork] = useState<Result<"workSoFar">>();
  const action = useAction();
  const send = (event: SubmitEvent): void => {
    event.preventDefault();
    action.run(() => call("messageCoder", { runId, text }).then(() => setText("")));
  };
  // A draft stays, with the reason why it cannot be sent, if the task moves on while the user types.
  const hasForm = canMessage || text !== "";
  return (
    <>
      {hasForm && (
        <form class="row coder-message" onSubmit={send}>
          <textarea
            class="grow"
            aria-label="Message for the coder"
            placeholder="Message for the coder. The reviewer sees it too."
            required
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
          <button class="primary" aria-disabled={action.isBusy}>
            Send
          </button>
        </form>
      )}
      {(canInterrupt || canDiff) && (
        <div class="row">
          {canDiff && (
            <button onClick={() => action.run(() => call("workSoFar", { runId }).then(setWork))}>
              {work === undefined ? "Show the diff so far" : "Refresh the diff"}
            </button>
          )}
          {canInterrupt && (
            <button onClick={() => action.run(() => call("interruptCoder", { runId }))}>Interrupt</button>
          )}
        </div>
      )}
      <Problem error={action.error} />
      {canDiff && work?.map((each) => <WorkSoFar key={each.worktree} work={each} isOnly={work.length === 1} />)}
    </>
  );
}

type WorkProps = { work: Result<"workSoFar">[number]; isOnly: boolean };

function WorkSoFar({ work: { worktree, text, isCut }, isOnly }: WorkProps): VNode {
  const { files, isComplete } = parseChange({ text: text && `${text}\n`, isCut }, []);
  return (
    <section class="stack">
      <h3>The work so far{isOnly ? "" : ` in ${worktree}`}</h3>
      {text === "" && <p class="muted">No file has changed yet.</p>}
      {files.map((file) => (
        <FileView key={file.path} file={file} />
      ))}
      {!isComplete && <p class="notice warn">Some of it is not shown.</p>}
    </section>
  );
}

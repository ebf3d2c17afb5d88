/** Permission requests and workflow checkpoints. A prompt is never Markdown, which could hide part of a command. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { choicesIn } from "../../../shared/checkpoints/contract/choices.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import { call } from "../data/api.ts";
import { type Live, useAction, useQuery } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { Revealed } from "../review/revealed.tsx";
import "../styles/review.css";
import { Empty, Header, Json, Loaded, Problem } from "../ui/elements.tsx";
import { capitalise, clock, expiry, isRecord } from "../ui/format.ts";
import { valuesOf } from "../ui/forms.tsx";
import { useModule } from "./on-demand.ts";
import { SchemaFields, answerOf } from "./schema-form.tsx";
import { ToolCallText } from "./tool-call-text.tsx";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";

const MAX_SHOWN = 100;

/** Returns the run that asks for the approval. Any endpoint can write `details`, so only the workflow host's count. */
export function runOf({ endpoint, approval: { details } }: Approval): { runId: string; workflow: string } | undefined {
  return endpoint === "workflow" && isRecord(details)
    ? { runId: String(details["runId"]), workflow: String(details["workflow"]) }
    : undefined;
}

export const choicesOf = (item: Approval): string[] | undefined => runOf(item) && choicesIn(item.approval.details);

/** The workflow host ends a question about a change with its summary. The review checks that against the run's steps. */
const CHANGE_SUMMARY =
  /\n\n(\d+ files? changed, \+\d+ -\d+), on .*(?:\n.+)*\nRead it with: (?:git diff \w+ \w+|cotal run diff [\w-]+)$/;

/** A change is approved only in its review, which shows the diff. */
export const isChange = (item: Approval): boolean =>
  runOf(item) !== undefined && CHANGE_SUMMARY.test(item.approval.prompt);

/** The text is complete without the colours, so it is also what shows while they load, or if they fail to. */
function ToolCallWithDiff({ text }: { text: string }): VNode {
  const { data } = useModule(() => import("../review/tool-call.tsx"));
  return data ? <data.ToolCallDiff text={text} /> : <ToolCallText text={text} />;
}

/** A task asks with the step `decide` when its coder has changed nothing, or cannot go on. */
const mayHaveReport = (item: Approval): boolean =>
  runOf(item) !== undefined && isRecord(item.approval.details) && item.approval.details["step"] === "decide";

function LoadedReports({ id }: { id: string }): VNode {
  const { data, error } = useModule(() => import("../review/reports.tsx"));
  return data ? <data.ReportsOfQuestion id={id} /> : <Problem error={error} />;
}

export function Approvals({ live }: { live: Live<Approval[]> }): VNode {
  return (
    <>
      <Header title="Approvals" detail={live.data && `${live.data.length} waiting`} />
      <div class="page">
        <Loaded live={live} needs="approve">
          {(list) =>
            list.length === 0 ? (
              <Empty icon="approvals" title="Nothing is waiting for you">
                Tool calls and workflow checkpoints that need your approval appear here. Keep this tab open to see their
                count in its title.
              </Empty>
            ) : (
              <div class="stack narrow">
                {list.slice(0, MAX_SHOWN).map((item) => (
                  <ApprovalCard key={item.id} item={item} />
                ))}
                {list.length > MAX_SHOWN && <p class="muted">More appear as you answer these.</p>}
              </div>
            )
          }
        </Loaded>
      </div>
    </>
  );
}

export function ApprovalCard({ item }: { item: Approval }): VNode {
  return isChange(item) ? <ChangeCard item={item} /> : <QuestionCard item={item} />;
}

export const sourceOf = ({ endpoint, approval: { source = "" } }: Approval): string =>
  endpoint === "manager" ? agentLabel(source) : [endpoint, source].filter(Boolean).join(": ");

/** A workflow's own question begins with its repository and issue, but an agent's request does not. */
function AgentSubject({ item }: { item: Approval }): VNode | null {
  const { data: subject } = useQuery("approvalSubject", { id: item.id }, []);
  return subject ? <span> for {subject}</span> : null;
}

function Origin({ item, kind }: { item: Approval; kind: string }): VNode {
  const { approval, createdAt, deadline } = item;
  const run = runOf(item);
  return (
    <div class="row">
      <span class="badge warn">{kind}</span>
      <span class="grow">
        {run ? (
          <a href={pathOf("runs", run.runId)}>{run.workflow}</a>
        ) : (
          <span title={approval.source}>{sourceOf(item)}</span>
        )}
        {item.endpoint === "manager" && <AgentSubject item={item} />}
      </span>
      <small>
        Asked {clock(createdAt)} · {expiry(deadline)}
      </small>
    </div>
  );
}

/** A change in one line. Its results are those of the run's steps, whatever its question says. */
export function ChangeLine({ item }: { item: Approval }): VNode {
  const { data: review } = useQuery("review", { id: item.id }, []);
  const { prompt } = item.approval;
  const parts = [
    review?.message && review.subject,
    (review?.message ?? prompt).split("\n", 1)[0],
    review && `Tests: ${review.tests.title.toLowerCase()}`,
    review && `Reviewer: ${review.verdict.title.toLowerCase()}`,
    review && review.warnings.length > 0 && `Warnings: ${review.warnings.length}`,
    CHANGE_SUMMARY.exec(prompt)?.[1],
  ];
  return <Revealed text={parts.filter(Boolean).join(" · ")} />;
}

function ChangeCard({ item }: { item: Approval }): VNode {
  const { prompt } = item.approval;
  const summary = CHANGE_SUMMARY.exec(prompt);
  const { data: review } = useQuery("review", { id: item.id }, []);
  const question = review?.question ?? prompt.slice(0, summary?.index);
  return (
    <div class="card stack approval">
      <Origin item={item} kind="change" />
      <div>
        {review?.message && (
          <h2>
            <Revealed text={review.message.split("\n", 1).join("")} />
          </h2>
        )}
        <p class="prompt">
          <Revealed text={question} />
        </p>
      </div>
      <div class="row">
        {review && <span class={`badge ${review.tests.tone}`}>Tests: {review.tests.title.toLowerCase()}</span>}
        {review && <span class={`badge ${review.verdict.tone}`}>Reviewer: {review.verdict.title.toLowerCase()}</span>}
        {review && review.warnings.length > 0 && <span class="badge warn">Warnings: {review.warnings.length}</span>}
        <span class="muted size">{summary?.[1]}</span>
        <a class="button primary" href={pathOf("approvals", item.id)}>
          Review change
        </a>
      </div>
    </div>
  );
}

function QuestionCard({ item }: { item: Approval }): VNode {
  const { endpoint, token, schema, approval } = item;
  const action = useAction();
  const run = runOf(item);
  const choices = choicesOf(item);
  const [hasNote, setHasNote] = useState(false);
  const isPermission = endpoint === "manager";
  const ToolCall = approval.prompt.includes('\nFile "') ? ToolCallWithDiff : ToolCallText;
  // The buttons do not submit, so that Enter in a field cannot approve by accident.
  const answer = ({ target, detail: clicks }: MouseEvent, deny: boolean, choice?: string): void => {
    const { form } = target as HTMLButtonElement;
    // Ignore the second click of a double click, which may land on the next approval.
    if (form === null || clicks > 1 || (!deny && !form.reportValidity())) return;
    const values = valuesOf(form);
    action.run(() =>
      call("answer", {
        endpoint,
        token,
        deny,
        note: values("note"),
        value: deny ? undefined : choice === undefined ? answerOf(schema, values) : { choice },
      }),
    );
  };
  return (
    <form class="card stack approval" onSubmit={(event) => event.preventDefault()}>
      <Origin item={item} kind={isPermission ? "permission" : "checkpoint"} />
      {mayHaveReport(item) && <LoadedReports id={item.id} />}
      {isPermission ? (
        <ToolCall text={approval.prompt} />
      ) : (
        <p class="prompt">
          <Revealed text={approval.prompt} />
        </p>
      )}
      {!run && !isPermission && approval.details !== undefined && (
        <details>
          <summary>Details</summary>
          <Json value={approval.details} />
        </details>
      )}
      <SchemaFields schema={schema} />
      <Problem error={action.error} />
      <div class="row">
        <input
          class="grow"
          name="note"
          aria-label="Note"
          placeholder="Note (optional)"
          maxLength={2000}
          onInput={(event) => setHasNote(event.currentTarget.value.trim() !== "")}
        />
        <button type="button" class="danger" aria-disabled={action.isBusy} onClick={(event) => answer(event, true)}>
          {choices === undefined ? "Deny" : hasNote ? "Send note" : "Stop"}
        </button>
        {(choices ?? [undefined]).map((choice, index) => (
          <button
            type="button"
            class={index === 0 ? "primary" : ""}
            aria-disabled={action.isBusy}
            onClick={(event) => answer(event, false, choice)}
          >
            {capitalise(choice ?? "approve")}
          </button>
        ))}
      </div>
    </form>
  );
}

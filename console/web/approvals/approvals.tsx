/** Permission requests and workflow checkpoints. A prompt is never Markdown, which could hide part of a command. */
import type { VNode } from "preact";
import { diffLines } from "../../../shared/agents/files/diff-lines.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import { call } from "../data/api.ts";
import { type Live, useAction } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { Empty, Header, Json, Loaded, Problem } from "../ui/elements.tsx";
import { clock, isRecord } from "../ui/format.ts";
import { valuesOf } from "../ui/forms.tsx";
import { SchemaFields, answerOf } from "./schema-form.tsx";

const MAX_SHOWN = 100;
const YEAR_MS = 365 * 86_400_000;

/** Returns the run that asks for the approval. Any endpoint can write `details`, so only the workflow host's count. */
export function runOf({ endpoint, approval: { details } }: Approval): { runId: string; workflow: string } | undefined {
  return endpoint === "workflow" && isRecord(details)
    ? { runId: String(details["runId"]), workflow: String(details["workflow"]) }
    : undefined;
}

/** Shows control and formatting characters, which could otherwise reorder or hide text. */
const reveal = (text: string): string =>
  text.replace(
    /(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );

function ToolCall({ text }: { text: string }): VNode {
  return (
    <pre class="tool-call">
      {diffLines(text).map((line, index) => (
        <span key={index} data-line={line.kind}>{`${reveal(line.text)}\n`}</span>
      ))}
    </pre>
  );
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
                Agents' permission requests and workflow checkpoints appear here. Keep this tab open to see their count
                in its title.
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
  const { endpoint, token, schema, approval, createdAt, deadline } = item;
  const action = useAction();
  const run = runOf(item);
  const isPermission = endpoint === "manager";
  // The buttons do not submit, so that Enter in a field cannot approve by accident.
  const answer = ({ target, detail: clicks }: MouseEvent, deny: boolean): void => {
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
        value: deny ? undefined : answerOf(schema, values),
      }),
    );
  };
  return (
    <form class="card stack approval" onSubmit={(event) => event.preventDefault()}>
      <div class="row">
        <span class="badge warn">{isPermission ? "permission" : "checkpoint"}</span>
        <span class="grow">
          {run ? (
            <a href={pathOf("runs", run.runId)}>{run.workflow}</a>
          ) : (
            [!isPermission && endpoint, approval.source].filter(Boolean).join(": ")
          )}
        </span>
        <small>
          Asked {clock(createdAt)}
          {deadline - createdAt < YEAR_MS && ` · expires ${clock(deadline)}`}
        </small>
      </div>
      {isPermission ? <ToolCall text={approval.prompt} /> : <p class="prompt">{reveal(approval.prompt)}</p>}
      {!run && !isPermission && approval.details !== undefined && (
        <details>
          <summary>Details</summary>
          <Json value={approval.details} />
        </details>
      )}
      <SchemaFields schema={schema} />
      <Problem error={action.error} />
      <div class="row">
        <input class="grow" name="note" aria-label="Note" placeholder="Note (optional)" maxLength={2000} />
        <button type="button" class="danger" aria-disabled={action.isBusy} onClick={(event) => answer(event, true)}>
          Deny
        </button>
        <button type="button" class="primary" aria-disabled={action.isBusy} onClick={(event) => answer(event, false)}>
          Approve
        </button>
      </div>
    </form>
  );
}

/** The approvals of coding tasks: a change, a question after a report, and an edit. */
import type { VNode } from "preact";
import type { Approval } from "../../../shared/sdk/index.ts";
import { useQuery } from "../../../console/web/data/live.ts";
import { pathOf } from "../../../console/web/data/router.ts";
import { Revealed } from "../../../console/web/ui/revealed.tsx";
import { Problem } from "../../../console/web/ui/elements.tsx";
import { isRecord } from "../../../console/web/ui/format.ts";
import { useModule } from "../../../console/web/approvals/on-demand.ts";
import { ToolCallText } from "../../../console/web/approvals/tool-call-text.tsx";
import { Origin, runOf } from "../../../console/web/approvals/approvals.tsx";

/** The workflow host ends a question about a change with its summary. The review checks that against the run's steps. */
const CHANGE_SUMMARY =
  /\n\n(\d+ files? changed, \+\d+ -\d+), on .*(?:\n.+)*\nRead it with: (?:git diff \w+ \w+|cotal run diff [\w-]+)$/;

/** A change is approved only in its review, which shows the diff. */
export const isChange = (item: Approval): boolean =>
  runOf(item) !== undefined && CHANGE_SUMMARY.test(item.approval.prompt);

/** The text is complete without the colours, so it is also what shows while they load, or if they fail to. */
export function ToolCallWithDiff({ text }: { text: string }): VNode {
  const { data } = useModule(() => import("./review/tool-call.tsx"));
  return data ? <data.ToolCallDiff text={text} /> : <ToolCallText text={text} />;
}

/** A task asks with the step `decide` when its coder has changed nothing, or cannot go on. */
const mayHaveReport = (item: Approval): boolean =>
  runOf(item) !== undefined && isRecord(item.approval.details) && item.approval.details["step"] === "decide";

function LoadedReports({ id }: { id: string }): VNode {
  const { data, error } = useModule(() => import("./review/reports.tsx"));
  return data ? <data.ReportsOfQuestion id={id} /> : <Problem error={error} />;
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

export function ChangeCard({ item }: { item: Approval }): VNode {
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
        <span class="muted size">
          {summary?.[1]}
          {review?.target && <Revealed text={`, for ${review.target}`} />}
        </span>
        <a class="button primary" href={pathOf("approvals", item.id)}>
          Review change
        </a>
      </div>
    </div>
  );
}

export function Reports({ item }: { item: Approval }): VNode | null {
  return mayHaveReport(item) ? <LoadedReports id={item.id} /> : null;
}

/** A reviewer's findings, below the lines that they are about. */
import type { VNode } from "preact";
import { findingTone, statusText } from "../../../contract/review-text.ts";
import type { ReviewFinding } from "../../../contract/review.ts";
import type { FileDiff } from "./patch.ts";
import { Revealed } from "../../../../console/web/ui/revealed.tsx";

/** Groups the findings about a file by their row in its diff. The reviewer's tile also lists those that have none. */
export function findingsByRow(file: FileDiff, findings: readonly ReviewFinding[]): Map<number, ReviewFinding[]> {
  const byRow = new Map<number, ReviewFinding[]>();
  for (const finding of findings) {
    if (finding.file !== file.path || finding.line === undefined) continue;
    // The lines of a finding from an earlier round may have moved.
    if (finding.status === "fixed") continue;
    const row = file.hunks.flat().findIndex(({ after }) => after === finding.line);
    if (row !== -1) byRow.set(row, [...(byRow.get(row) ?? []), finding]);
  }
  return byRow;
}

export function LineFinding({ finding }: { finding: ReviewFinding }): VNode {
  const { text, test, trial } = finding;
  return (
    <div class="comment finding" role="note" aria-label="The reviewer's finding">
      <p>
        <span class={`badge ${findingTone(finding)}`}>{statusText(finding)}</span> <Revealed text={text} />
      </p>
      {test && (
        <details>
          <summary>
            Its test, <Revealed text={test.path} />
          </summary>
          <pre tabIndex={0}>
            <Revealed text={test.code} />
          </pre>
          {trial?.output && <pre tabIndex={0}>{trial.output}</pre>}
        </details>
      )}
    </div>
  );
}

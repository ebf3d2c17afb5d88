/** Shows how the run of a review has ended. */
import { describeChange } from "../../contract/change-summary.ts";
import { describeEvidence } from "../../contract/evidence-text.ts";
import { printable } from "../../contract/printable.ts";
import { type ReviewFinding } from "../../contract/review.ts";
import { ReviewOutput } from "../../contract/review-run.ts";
import { Change } from "../../contract/workspace.ts";
import type { Run } from "../../../shared/workflows/contract/shapes.ts";
import { Exit } from "../../../cli/core/exit.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";
import { printRun, runItem } from "../../../cli/workflows/run/progress.ts";
import type { z } from "zod";

const Reviewed = ReviewOutput.extend({ change: Change });
export type Reviewed = z.infer<typeof Reviewed>;

/** Returns undefined unless the run has completed a review. */
export const resultOf = ({ state, output }: Run): Reviewed | undefined =>
  state === "completed" ? Reviewed.safeParse(output).data : undefined;

/** The evidence and the findings, with the code and the output of each test that reproduces a problem. */
export function reviewLines({ change, review }: Reviewed): string[] {
  const evidence = change.evidence && { ...change.evidence, message: undefined };
  const reproduced = (review?.findings ?? []).filter(({ status }) => status === "reproduced");
  const [size = ""] = describeChange(change).split(", on ");
  return [
    ...reproduced.flatMap(proofLines),
    `${size}. Read it with: git diff ${change.base.slice(0, 12)} ${change.commit.slice(0, 12)}`,
    ...describeEvidence(evidence, review ?? undefined).map(oneLine),
  ];
}

function proofLines({ test, trial }: ReviewFinding): string[] {
  if (test === undefined) return [];
  const block = (text: string): string => `    ${indented(text.replaceAll("\r\n", "\n").trimEnd(), 4)}`;
  return [
    `The reviewer's test ${printable(test.path)}:`,
    block(test.code),
    "It prints:",
    block(trial?.output ?? ""),
    "",
  ];
}

/** Succeeds only if the change passed, and all that was asked for has been published. */
export function reportReview(out: Output, run: Run): Exit {
  const result = resultOf(run);
  if (result === undefined) {
    const { log: _log, ...fields } = run;
    if (run.state !== "failed" || run.error === undefined) printRun(out, run);
    else out.item(runItem(fields), out.style("red", `The review failed: ${indented(run.error.message, 4)}`));
    out.note(`See its steps with: cotal run show ${run.runId}`);
    return Exit.Refused;
  }
  const { passed, summary, comment, problems } = result;
  out.item(
    { kind: "review", runId: run.runId, ...result },
    "",
    ...reviewLines(result),
    "",
    ...(comment === undefined ? [] : [oneLine(`Commented at ${comment}`)]),
    ...problems.map((problem) => out.style("red", oneLine(problem))),
    out.style(passed ? "green" : "red", summary),
  );
  return passed && problems.length === 0 ? Exit.Done : Exit.Refused;
}

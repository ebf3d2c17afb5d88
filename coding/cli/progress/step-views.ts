/** Describes the steps and questions of coding tasks. */
import { z } from "zod";
import { describeChange } from "../../contract/change-summary.ts";
import { checkFact } from "../../contract/evidence-text.ts";
import { Change, ExecResult, LandResult } from "../../contract/workspace.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { PLAN_WORKFLOW } from "../../contract/plan.ts";
import { changeTextIn, questionIn, questionSummary } from "../../contract/question.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";
import { colourDiff } from "../../../cli/core/output/diff.ts";
import type { RunContext, StepViews } from "../../../cli/workflows/run/step-views.ts";
import { readDiff } from "../commands/diff.ts";
import { worktreeOpener } from "../task/hand-edit.ts";
import { reportLines } from "./report-lines.ts";
import { managerWaitLines } from "./manager-waits.ts";

function diffDetail(change: Change): string {
  const { tests, refusal } = change.evidence ?? {};
  const result = tests && checkFact({ status: (tests.after ?? tests.before).status, output: "" }).text;
  return [
    refusal && "REFUSED by a Git hook",
    tests && `tests ${result}${tests.after === undefined ? " before the change" : ""}`,
    (tests === undefined || change.files.length > 0) && describeChange(change).split("\n")[0],
  ]
    .filter(Boolean)
    .join("; ");
}

/** Returns a function that describes, once each, a run's preparation and a base on which its tests do not pass. */
export function baseDescriber(): (step: RunStep) => string[] {
  let [hasSetup, hasFailure] = [false, false];
  return ({ kind, result }) => {
    const { setup = [], tests } = (kind === "diff" ? Change.safeParse(result).data?.evidence : undefined) ?? {};
    const lines = hasSetup ? [] : setup.map((line) => `Prepared: ${oneLine(line)}`);
    hasSetup ||= setup.length > 0;
    if (hasFailure || tests === undefined || tests.before.status === "passed") return lines;
    hasFailure = true;
    const text = `Tests before the change: ${checkFact(tests.before, tests.command).text}\n${tests.before.output}`;
    return [...lines, indented(text.replaceAll("\r\n", "\n").trimEnd(), 4)];
  };
}

async function diffLines(context: RunContext & { readonly runId: string }, change: Change): Promise<string[]> {
  const { out, runId } = context;
  try {
    const lines = (await readDiff(context, change)).toString().trimEnd().split("\n");
    const more = lines.length - MAX_DIFF_LINES;
    const rest = `${more} more lines are not shown. Read them with: cotal run diff ${runId}`;
    return [
      colourDiff(out, lines.slice(0, MAX_DIFF_LINES).join("\n")),
      ...(more > 0 ? [out.style("yellow", rest)] : []),
    ];
  } catch (thrown) {
    return [out.style("yellow", oneLine(`Warning: ${toCotalError(thrown).message}`))];
  }
}

const MAX_DIFF_LINES = 1000;

const AboutChange = z.object({ change: Change, editable: z.boolean().optional() });

function summary({ kind, result }: RunStep): string | undefined {
  const exec = ExecResult.safeParse(result).data;
  const change = Change.safeParse(result).data;
  const land = LandResult.safeParse(result).data;
  const summaries: Record<string, string | undefined> = {
    exec: exec && (exec.stopped === undefined ? `exit code ${exec.exitCode}` : `stopped: ${exec.stopped}`),
    diff: change && diffDetail(change),
    land: land && (land.landed ? `landed ${land.commit}` : (land.url ?? `not landed: ${land.detail}`)),
  };
  return summaries[kind];
}

export const STEP_VIEWS: StepViews = {
  summary,
  describer: baseDescriber,
  question: (input) => questionSummary(questionIn(input)),
  subject: changeTextIn,
  reports: reportLines,
  attachment: async (context, checkpoint) => {
    const { change, editable } = AboutChange.safeParse(checkpoint?.input).data ?? {};
    if (change === undefined) return undefined;
    const lines = await diffLines(context, change);
    return { lines, open: editable === true ? await worktreeOpener(context, change) : undefined };
  },
  waits: managerWaitLines,
  hint: ({ name, runId }) => (name === PLAN_WORKFLOW ? `See its tasks with: cotal run plan ${runId}` : undefined),
};

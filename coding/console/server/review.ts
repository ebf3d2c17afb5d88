/** The console's procedures for reviewing a change that waits for approval. */
import { z } from "zod";
import { readReports } from "../../cli/progress/reports.ts";
import { agentsOf } from "../../client/agents.ts";
import { describeChange } from "../../contract/change-summary.ts";
import { describeSubject, withSubject } from "../../../shared/workflows/contract/subject.ts";
import { ReviewOutput } from "../../contract/review-run.ts";
import { Change, ChangeRef } from "../../contract/workspace.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import { changeTextIn, questionIn, questionSummary } from "../../contract/question.ts";
import { checkpointOf } from "../../../cli/workflows/run/checkpoint-step.ts";
import { evidenceOf } from "./review-evidence.ts";
import { procedure } from "../../../console/server/api/procedure.ts";

/** The manager runs Git again for each part of a diff, so a longer one takes too long. */
const MAX_PATCH_LENGTH = 2_000_000;

export const REVIEW = {
  /** Returns null if the approval is not a workflow's question about a change. */
  review: procedure(z.object({ id: z.string() }), async ({ session }, { id }) => {
    const { endpoint, approval } = await approvalsOf(session).get(id);
    if (endpoint !== EndpointName.Workflow || !isObject(approval.details)) return null;
    const { runId, step: name } = approval.details;
    const runs = runsOf(session);
    const [{ steps }, { usage, program, subject }] = await Promise.all([
      readAllSteps(runs, String(runId)),
      runs.get(String(runId), { program: true }),
    ]);
    // Parallel checkpoints can have the same name, but each prompt ends with its own change.
    const open = steps
      .flatMap((step) =>
        step.state === "pending" && step.kind === "checkpoint" && step.name === name
          ? { ...questionIn(step.input), step }
          : [],
      )
      .filter(({ change }) => change && approval.prompt.endsWith(describeChange(change).toWellFormed()));
    const asked =
      open.find((each) => approval.prompt === withSubject(subject, each.prompt) + questionSummary(each)) ?? open[0];
    if (asked?.change === undefined) return null;
    const { change, review } = asked;
    const question = withSubject(subject, asked.prompt);
    return {
      question,
      subject: subject && describeSubject(subject),
      change,
      usage,
      findings: review?.findings ?? [],
      reports: await readReports(runs, steps, asked.step),
      ...evidenceOf(steps, change, program?.input, review),
    };
  }),
  /** Returns the agents' reports for a workflow's question that is not about a change. */
  reports: procedure(z.object({ id: z.string() }), async ({ session }, { id }) => {
    const item = await approvalsOf(session).get(id);
    const { details } = item.approval;
    if (item.endpoint !== EndpointName.Workflow || !isObject(details)) return [];
    const runs = runsOf(session);
    const { steps } = await readAllSteps(runs, String(details["runId"]));
    const checkpoint = checkpointOf(item, steps, changeTextIn);
    return checkpoint === undefined ? [] : readReports(runs, steps, checkpoint);
  }),
  /** Returns null unless the run has completed a review. */
  finishedReview: procedure(z.object({ runId: z.string() }), async ({ session }, { runId }) => {
    const runs = runsOf(session);
    const [{ steps }, { output, startedBy }] = await Promise.all([readAllSteps(runs, runId), runs.get(runId)]);
    const result = ReviewOutput.extend({ change: Change }).safeParse(output).data;
    if (result === undefined) return null;
    const { passed, summary, problems, change, review } = result;
    const { tests, notRun, verdict, warnings } = evidenceOf(steps, change, undefined, review ?? undefined);
    const [owner] = startedBy.split(".");
    const findings = review?.findings ?? [];
    return { passed, summary, problems, tests, notRun, verdict, warnings, change, owner, findings };
  }),
  patch: procedure(
    z.object({ change: ChangeRef, owner: z.string().optional() }),
    async ({ session }, { change, owner }) => {
      let text = "";
      for await (const part of agentsOf(session).patch(
        change,
        owner === session.me.principal.owner ? undefined : owner,
      )) {
        if (text.length >= MAX_PATCH_LENGTH) return { text, isCut: true };
        text += part;
      }
      return { text, isCut: false };
    },
  ),
};

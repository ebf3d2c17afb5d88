/** Finds the workflow runs and schedules that need a person. */
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { type RunSummary, type Schedule, keepsFailing } from "../../shared/workflows/contract/shapes.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";
import { plural } from "../core/output/text.ts";
import type { Note } from "../spaces/doctor/server-findings.ts";

const MAX_LISTED = 10;

type Client = Pick<CommandClient, "call">;

const warning = (message: string, next: string): Finding => ({ check: "workflows", level: "warning", message, next });

export async function workflowFindings(client: Client): Promise<(Finding | Note)[]> {
  return (await Promise.all([runFindings(client), scheduleFindings(client)])).flat();
}

export async function runFindings(client: Client): Promise<(Finding | Note)[]> {
  const { runs, total, unanswered, failedCleanUps } = await runsOf(client).list({ stuck: true, limit: MAX_LISTED });
  const findings: (Finding | Note)[] = runs.map(stuckRun);
  if (total > MAX_LISTED)
    findings.push(warning(`${total - MAX_LISTED} more runs are stuck`, "see cotal run list --operator"));
  if (unanswered !== undefined) {
    const message = `a person's answer is needed for ${plural(unanswered, "run")}`;
    findings.push({ check: "workflows", level: "note", message, next: "list the questions with cotal approvals" });
  }
  if (failedCleanUps !== undefined) {
    const message = `${plural(failedCleanUps.total, "run")} ended with a failed clean-up in the last day: ${failedCleanUps.newest.join(", ")}`;
    findings.push({
      check: "workflows",
      level: "note",
      message,
      next: "see cotal run show RUN, and do the clean-up by hand",
    });
  }
  return findings;
}

function stuckRun({ runId, name, state, error }: RunSummary): Finding {
  const run = `run ${runId} (${name})`;
  if (state === "paused")
    return warning(`${run} is paused: ${error?.message}`, error?.next ?? `see cotal run show ${runId}`);
  return warning(
    `${run} is being retried after repeated faults: ${error?.message}`,
    error?.next ?? "read the workflow host's log",
  );
}

async function scheduleFindings(client: Client): Promise<Finding[]> {
  const failing = (await runsOf(client).schedules()).filter(keepsFailing);
  const findings = failing.slice(0, MAX_LISTED).map(failingSchedule);
  if (failing.length <= MAX_LISTED) return findings;
  const more = `${failing.length - MAX_LISTED} more schedules keep failing`;
  return [...findings, warning(more, "see cotal run schedule list --operator")];
}

function failingSchedule({ schedule, name, failures, skipped }: Schedule): Finding {
  const message = `the schedule ${schedule} (${name}) has failed ${failures?.count} times in a row`;
  if (failures?.runId === undefined)
    return warning(
      `${message}, and cannot start a run: ${skipped ?? failures?.code}`,
      "remove that cause, or delete the schedule",
    );
  return warning(message, `see cotal run show ${failures.runId}; to replace the program, use cotal run schedule set`);
}

/** Finds workflow runs that are paused, or that are being retried after repeated faults. */
import { runsOf } from "../../shared/workflows/client/runs.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";

const MAX_LISTED = 10;

export async function workflowFindings(client: Pick<CommandClient, "call">): Promise<readonly Finding[]> {
  const page = await runsOf(client).list({ stuck: true, limit: MAX_LISTED });
  const warning = (message: string, next: string): Finding => ({ check: "workflows", level: "warning", message, next });
  const findings = page.runs.map(({ runId, name, state, error }) =>
    state === "paused"
      ? warning(`run ${runId} (${name}) is paused: ${error?.message}`, error?.next ?? `see cotal run show ${runId}`)
      : warning(`run ${runId} (${name}) is being retried after repeated faults`, "read the workflow host's log"),
  );
  if (page.total <= MAX_LISTED) return findings;
  return [...findings, warning(`${page.total - MAX_LISTED} more runs are stuck`, "see cotal run list --operator")];
}

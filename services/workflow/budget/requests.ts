/**
 * Counts the usage of `request` steps against the run's budget.
 *
 * Invariant: a step is listed in the budget's row before its pending entry is written, and never afterwards. One write
 * adds its usage and removes it from the list, before its outcome is recorded. So any host may charge it again.
 */
import { pause } from "../../../shared/core/async/wait.ts";
import type { RequestReport } from "../../../shared/requests/contract/requests.ts";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import { RequestRow, requestKey } from "../../../shared/requests/rows.ts";
import type { LoadedRun } from "../runs/loaded-run.ts";
import { countRequest, unreportedMeasures } from "./accounting.ts";
import { chargeOwnAgents } from "./agents.ts";
import { usageOfOthers } from "./request-trees.ts";
import { changeBudget, readBudget } from "./store.ts";

export const NO_USAGE: RequestUsage = { requests: 0, tokens: 0, costs: [], unreported: { tokens: 0, cost: 0 } };
export const UNKNOWN_USAGE: RequestUsage = { ...NO_USAGE, requests: 1, unreported: { tokens: 1, cost: 1 } };

/** An agent that is interrupted reports its usage only after its request has ended. */
const LATE_REPORT_MS = 5000;
const LATE_REPORT_POLL_MS = 250;

export async function trackRequest({ host, row }: LoadedRun, requestId: string, recipient: string): Promise<void> {
  if (row.budget === undefined) return;
  await changeBudget(host, row.budget, (value) => {
    value.requests = { ...value.requests, [requestId]: { run: row.runId, recipient } };
  });
}

/** Does nothing unless the step is tracked. */
export async function chargeUsage({ host, row }: LoadedRun, requestId: string, usage: RequestUsage): Promise<void> {
  const { budget: ref } = row;
  if (ref === undefined || (await readBudget(host, ref)).value.requests?.[requestId] === undefined) return;
  await changeBudget(host, ref, (value) => countRequest(value, ref.amounts, requestId, usage));
}

/** Like `chargeUsage`, for a request that has ended. `readAgain` returns its latest report. */
export async function chargeRequest(
  run: LoadedRun,
  requestId: string,
  report: RequestReport,
  readAgain: () => Promise<RequestReport | undefined>,
): Promise<void> {
  const { host, row, admission } = run;
  const { budget: ref } = row;
  if (ref === undefined) return;
  const { requests, agents } = (await readBudget(host, ref)).value;
  if (requests?.[requestId] === undefined) return;

  const { identity } = admission;
  const usageIn = async ({ id, usage = UNKNOWN_USAGE }: RequestReport): Promise<RequestUsage> => {
    if (Object.keys(agents).length === 0) return usage;
    const request = await host.store.records.read(requestKey(identity, id), RequestRow);
    return request === undefined ? usage : usageOfOthers(host, request.value, identity.owner, { agents });
  };
  let usage = await usageIn(report);

  const mayHaveInterrupted = report.state !== "answered" && report.state !== "needs-input";
  const waitUntil = mayHaveInterrupted ? Math.min(report.endedAt ?? 0, host.now()) + LATE_REPORT_MS : 0;
  while (unreportedMeasures(usage, ref.amounts).length > 0 && host.now() < waitUntil) {
    await pause(LATE_REPORT_POLL_MS, host.stopping);
    host.stopping.throwIfAborted();
    usage = await usageIn((await readAgain()) ?? report);
  }
  await chargeOwnAgents(run, agents);
  await chargeUsage(run, requestId, usage);
}

/**
 * Counts the requests that a run's agents send to peers, for example during a turn, once those have ended.
 *
 * Invariant: only the growth of a request's usage since it was last read is added, in the write that stores how far the
 * agent's requests have been read. So any host may count them again.
 */
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { RequestRow, requestsOf } from "../../../shared/requests/rows.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { type PeerRequest, countPeerRequests, limitsUsage } from "./accounting.ts";
import { usageOfOthers } from "./request-trees.ts";
import { changeBudget, readBudget } from "./store.ts";

export async function chargePeers(host: HostContext, run: RunRow, name: string): Promise<void> {
  const { budget: ref } = run;
  const owner = parseDotForm(run.startedBy)?.owner;
  if (ref === undefined || owner === undefined || !limitsUsage(ref.amounts)) return;
  const { value: budget } = await readBudget(host, ref);
  const agent = budget.agents[name];
  if (agent === undefined) return;
  const rows = await host.store.records.list(requestsOf({ owner, actor: name }), RequestRow, agent.peers?.revision);
  const revision = rows.at(-1)?.revision;
  if (revision === undefined) return;

  const requests: PeerRequest[] = [];
  for (const { value: request } of rows) {
    const { messageId, createdAt, to, end, ancestors } = request;
    // A child counts with the root of its tree. What an adopted agent sent earlier belongs to another run.
    if (ancestors !== undefined || createdAt < (agent.adoptedAt ?? 0)) continue;
    const isAnswered = end?.state === "answered" || end?.state === "needs-input";
    const usage = end && (await usageOfOthers(host, request, owner, budget));
    requests.push({ messageId, createdAt, to, endedAt: end?.at, isAnswered, usage });
  }
  await changeBudget(host, ref, (row) => countPeerRequests(row, ref.amounts, name, { revision, requests }, host.now()));
}

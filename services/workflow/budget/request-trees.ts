/** Reads what a request and its descendants have used, apart from the share of a budget's own agents. */
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import { RequestRow, requestKey } from "../../../shared/requests/rows.ts";
import { sumUsage } from "../../../shared/requests/sum-usage.ts";
import type { BudgetRow } from "../../../shared/workflows/rows/budget.ts";
import type { HostContext } from "../context.ts";

/** Everything that the budget's own agents use is counted from their totals. `owner` is their owner. */
export async function usageOfOthers(
  host: HostContext,
  request: RequestRow,
  owner: string,
  { agents }: Pick<BudgetRow, "agents">,
): Promise<RequestUsage> {
  const own = new Set(Object.keys(agents).map((name) => `${owner}.${name}`));
  return sumUsage(await readTree(host, request), (agent) => !own.has(agent));
}

async function readTree(host: HostContext, request: RequestRow): Promise<RequestRow[]> {
  const rows = [request];
  for (const { sender, id } of request.children ?? []) {
    const principal = parseDotForm(sender);
    const child = principal && (await host.store.records.read(requestKey(principal, id), RequestRow))?.value;
    // The idempotency key of a send that did not finish can have been used for another request since.
    if (child?.ancestors?.at(-1)?.messageId === request.messageId) rows.push(...(await readTree(host, child)));
  }
  return rows;
}

/** Records what agents report for a request, and adds it up over the request's tree. */
import type { RequestUsage, Usage } from "../../../shared/requests/contract/usage.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";

/** A report is the agent's total for the request, so it replaces that agent's earlier one. */
export const withUsage = (request: RequestRow, agent: string, usage: Usage | undefined): Partial<RequestRow> =>
  usage === undefined ? {} : { usage: { ...request.usage, [agent]: usage } };

export function sumUsage(requests: readonly RequestRow[]): RequestUsage {
  const unreported = { tokens: 0, cost: 0 };
  const costs = new Map<string, number>();
  let tokens = 0;
  for (const request of requests) {
    const reports = reportsOf(request);
    for (const { tokens: used = 0, cost } of reports) {
      tokens += used;
      if (cost !== undefined) costs.set(cost.currency, (costs.get(cost.currency) ?? 0) + cost.amount);
    }
    if (reports.some((report) => report.tokens === undefined)) unreported.tokens += 1;
    if (reports.some((report) => report.cost === undefined)) unreported.cost += 1;
  }
  const byCurrency = Array.from(costs, ([currency, amount]) => ({ amount, currency }));
  return { requests: requests.length, tokens, costs: byCurrency, unreported };
}

/** An agent that has worked on the request without a report gets an empty one. */
const reportsOf = ({ agent, usage }: RequestRow): Usage[] =>
  Object.values({ ...(agent !== undefined && { [agent]: {} }), ...usage });

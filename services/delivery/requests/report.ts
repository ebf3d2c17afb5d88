/** What the parties of a request are told about it. */
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import type { RequestReport } from "../../../shared/requests/contract/requests.ts";
import type { RequestUsage, Usage } from "../../../shared/requests/contract/usage.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import { stateOf } from "./state.ts";

export function reportOf(request: RequestRow): RequestReport {
  const { id, to, thread = id, expiresAt, schema, agent, end, retriedAs } = request;
  const state = stateOf(request);
  return {
    id,
    state,
    to,
    thread,
    expiresAt,
    hasSchema: schema !== undefined,
    ...(agent !== undefined && state !== "waiting" && { agent }),
    ...(end !== undefined && { endedAt: end.at, conversationLost: end.conversationLost === true }),
    ...(end?.reason !== undefined && { reason: end.reason }),
    ...(retriedAs !== undefined && { retriedAs }),
  };
}

/** For the sender of a request that has ended. `tree` has the request and its descendants. */
export function resultOf(request: RequestRow, tree: readonly RequestRow[], reply?: CotalMessage): RequestReport {
  return {
    ...reportOf(request),
    usage: sumUsage(tree),
    ...(reply !== undefined && { reply: { id: reply.id, parts: reply.parts } }),
  };
}

export const unknownRequest = (): CotalError =>
  notExecuted(
    ErrorCode.NotFound,
    "this actor has no such request",
    "use the actor that sent it; a result can be fetched for seven days",
  );

/** Adds up what agents have reported for the requests of a tree. */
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

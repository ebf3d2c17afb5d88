/** Reads all pages of a query for totals, and adds them up. */
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { AGENT_PREFIX, type TotalLine, type TotalsQuery } from "../../../shared/requests/contract/totals.ts";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import { fromBillionths, mergeLines, withNames } from "../../../shared/requests/totals/lines.ts";
import { namesOfAdmitted } from "../admitted-people.ts";
import { readTotalsPage } from "../operator/connection.ts";
import type { TotalsGroup, TotalsReport } from "./report.ts";

const NO_REQUESTS: TotalLine = ["", "", 0, 0, [], 0, 0];

export async function readTotalsReport(call: Call, query: TotalsQuery): Promise<TotalsReport> {
  const byDay = new Map<string, TotalLine[]>();
  let behind: TotalsReport["behind"];
  let mayFallShort = false;
  let cursor: number | undefined;
  do {
    const page = await readTotalsPage(call, { ...query, cursor });
    for (const { day, lines } of page.days) byDay.set(day, mergeLines([...(byDay.get(day) ?? []), ...lines]));
    behind ??= page.behind;
    mayFallShort ||= page.mayFallShort === true;
    ({ cursor } = page);
  } while (cursor !== undefined);

  const days = [...byDay].toSorted(([a], [b]) => a.localeCompare(b));
  const groups = days.flatMap(([day, lines]) => lines.map((line) => groupOf(day, line)).toSorted(largestFirst));
  const [total = NO_REQUESTS] = mergeLines(days.flatMap(([, lines]) => lines.map((line) => withNames(line, "", ""))));
  const names = await namesOfAdmitted(
    call,
    groups.flatMap(({ requester }) => requester ?? []),
  );
  const withName = (group: TotalsGroup): TotalsGroup => {
    const requesterName = names.get(group.requester ?? "");
    return requesterName === undefined ? group : { ...group, requesterName };
  };
  return {
    from: query.from,
    to: query.to,
    groups: groups.map(withName),
    total: usageOf(total),
    ...(behind && { behind }),
    ...(mayFallShort && { mayFallShort }),
  };
}

const largestFirst = (a: TotalsGroup, b: TotalsGroup): number => b.tokens - a.tokens || b.requests - a.requests;

function groupOf(day: string, line: TotalLine): TotalsGroup {
  const [requester, recipient] = line;
  const to = recipient.startsWith(AGENT_PREFIX) ? { agent: recipient.slice(AGENT_PREFIX.length) } : { role: recipient };
  return {
    ...(day !== "" && { day }),
    ...(requester !== "" && { requester }),
    ...(recipient !== "" && to),
    ...usageOf(line),
  };
}

function usageOf([, , requests, tokens, costs, withoutTokens, withoutCost]: TotalLine): RequestUsage {
  const sorted = costs.toSorted(([a], [b]) => a.localeCompare(b));
  return {
    requests,
    tokens,
    costs: sorted.map(([currency, billionths]) => ({ amount: fromBillionths(billionths), currency })),
    unreported: { tokens: withoutTokens, cost: withoutCost },
  };
}

/** The cells of a table of totals. The web console uses it too, so it imports only types. */
import type { Dimension } from "../../../shared/requests/contract/totals.ts";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import type { NameOf } from "../operator/describe.ts";
import type { TotalsGroup, TotalsReport } from "./report.ts";

export const FIGURE_COLUMNS = ["requests", "tokens", "cost", "not reported"];

const COUNT = new Intl.NumberFormat("en-US");
const AMOUNT = new Intl.NumberFormat("en-US", { minimumFractionDigits: 2, maximumFractionDigits: 4 });
const SMALL_AMOUNT = new Intl.NumberFormat("en-US", { minimumFractionDigits: 2, maximumFractionDigits: 9 });

/** False for the names that stand for erased actors and for others. */
export const isAddress = (name: string): boolean => name.includes(".");

export function nameCells(group: TotalsGroup, by: readonly Dimension[], nameOf: NameOf): string[] {
  const { day = "", requester = "", requesterName, role = "", agent } = group;
  // The parentheses tell it from an actor that is named `erased`.
  const label = (name: string): string => (isAddress(name) ? nameOf(name) : name.replace(/^\w+$/, "($&)"));
  // The quotes keep an admitted person's name from passing for a member's.
  const who = requesterName === undefined ? label(requester) : JSON.stringify(requesterName);
  const cells = { day, requester: who, role: agent === undefined ? role : `@${label(agent)}` };
  return by.map((dimension) => cells[dimension]);
}

const requestCount = (count: number): string => `${COUNT.format(count)} ${count === 1 ? "request" : "requests"}`;

export function figureCells({ requests, tokens, costs, unreported }: RequestUsage): string[] {
  const amounts = costs.map(
    ({ amount, currency }) => `${(amount < 0.0001 ? SMALL_AMOUNT : AMOUNT).format(amount)} ${currency}`,
  );
  const missing = [
    unreported.tokens > 0 && `tokens of ${requestCount(unreported.tokens)}`,
    unreported.cost > 0 && `cost of ${requestCount(unreported.cost)}`,
  ];
  return [
    COUNT.format(requests),
    COUNT.format(tokens),
    amounts.join(", ") || "-",
    missing.filter(Boolean).join(", ") || "-",
  ];
}

export function warningsOf({ behind, mayFallShort }: TotalsReport): string[] {
  const until = behind?.countedUntil;
  const extent = until === undefined ? "incomplete" : `complete only up to ${new Date(until).toISOString()}`;
  return [
    behind !== undefined && `Requests are still being counted, so these totals are ${extent}.`,
    mayFallShort === true &&
      "These totals may fall short, because a day had too many requesters or roles to name them all.",
  ].filter((warning) => warning !== false);
}

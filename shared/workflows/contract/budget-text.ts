/** Describes the state of a budget to people. The web console uses it too, so it imports only types. */
import type { BudgetStatus, Measure, Uncounted } from "./budget.ts";

export function formatAmount(measure: Measure, value: number, unit = ""): string {
  if (measure === "tokens") return `${value.toLocaleString("en-US")} tokens`;
  if (measure === "cost")
    return `${value.toLocaleString("en-US", { minimumFractionDigits: 2, maximumFractionDigits: value < 1 ? 6 : 2 })} ${unit}`;
  const seconds = value < 60_000 ? Math.round(value / 100) / 10 : Math.round(value / 1000);
  const parts = Object.entries({ h: Math.floor(seconds / 3600), m: Math.floor(seconds / 60) % 60, s: seconds % 60 });
  return parts.flatMap(([name, count]) => (count > 0 ? `${count}${name}` : [])).join(" ") || "0s";
}

export const describeSpent = ({ measure, spent, limit, currency: unit }: BudgetStatus["limits"][number]): string =>
  `${formatAmount(measure, spent, unit)} of ${formatAmount(measure, limit, unit)}`;

export const describeUncounted = ({ persona, measure }: Uncounted, unit = ""): string =>
  `The persona ${persona} does not report its ${measure === "cost" ? `cost in ${unit}` : "tokens"}, so that limit cannot stop it.`;

export const budgetWarnings = ({ limits, uncounted }: BudgetStatus): string[] =>
  uncounted.map((each) => describeUncounted(each, limits.find(({ measure }) => measure === "cost")?.currency));

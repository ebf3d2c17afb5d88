/** The option `--budget`, and how a run's budget is shown. */
import { Option } from "commander";
import {
  type Budget,
  type BudgetStatus,
  amountOf,
  measuresOf,
  parseBudget,
} from "../../../shared/workflows/contract/budget.ts";
import { budgetWarnings, describeSpent, formatAmount } from "../../../shared/workflows/contract/budget-text.ts";
import { argument } from "../../core/exit.ts";
import { indented } from "../../core/output/text.ts";

/** Its value is the text of all its limits, which has been checked. */
export function budgetOption(subject = "the run"): Option {
  const description = `pause and ask once ${subject} has used this much, such as 5usd, "2M tokens" or 30m; can be repeated`;
  return new Option("--budget <limits>", description).argParser((text, earlier: string | undefined) => {
    const limits = earlier === undefined ? text : `${earlier},${text}`;
    argument(() => parseBudget(limits));
    return limits;
  });
}

export const formatBudget = (budget: Budget): string =>
  measuresOf(budget)
    .map((measure) => formatAmount(measure, amountOf(budget, measure) ?? 0, budget.cost?.currency))
    .join(", ");

export function budgetLines(budget: BudgetStatus | undefined): string[] {
  if (budget === undefined) return [];
  return [`Budget: used ${budget.limits.map(describeSpent).join(", ")}.`, ...budgetWarnings(budget)];
}

export const budgetQuestionLines = ({ id, prompt }: NonNullable<BudgetStatus["question"]>): string[] => [
  `Waiting for a person: ${indented(prompt, 4)}`,
  `  next: cotal approve ${id}, or cotal deny ${id}`,
];

/**
 * Earlier releases put a program's budget and language in the first lines of its source. Their clients still send that
 * form. Schedules are stored in it, because any host may fire a tick: the lines are not valid JavaScript, so a host that
 * does not know them refuses the program instead of running it without a limit or in the wrong language.
 */
import { parseJson } from "../../../shared/core/contract/json.ts";
import { type Budget, checkBudget } from "../../../shared/workflows/contract/budget.ts";

const BUDGET_MARK = /^@budget \(upgrade the workflow host\) (.*)\n/;
const LANGUAGE_MARK = "@language 2 (upgrade the workflow host)\n";

type Program = {
  readonly source: string;
  readonly language?: string | undefined;
  readonly budget?: Budget | undefined;
};

/** Removes the marks from the source. They apply unless the program has its own `language` or `budget`. */
export function readMarks({ source: text, language, budget }: Program) {
  const [budgetLine = "", json] = BUDGET_MARK.exec(text) ?? [];
  const rest = text.slice(budgetLine.length);
  const isStandard = rest.startsWith(LANGUAGE_MARK);
  return {
    source: isStandard ? rest.slice(LANGUAGE_MARK.length) : rest,
    language: language ?? (isStandard ? "2" : "1"),
    budget: budget ?? (json === undefined ? undefined : checkBudget(parseJson(new TextEncoder().encode(json)))),
  };
}

export function markedSource({ source, language, budget }: Program): string {
  const budgetLine = budget === undefined ? "" : `@budget (upgrade the workflow host) ${JSON.stringify(budget)}\n`;
  return budgetLine + (language === "2" ? LANGUAGE_MARK : "") + source;
}

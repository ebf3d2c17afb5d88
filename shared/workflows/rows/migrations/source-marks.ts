/**
 * Releases up to 0.9.0 store a schedule's budget and language as the first lines of its source. A host of 0.9.0 still writes
 * that form during an upgrade, so it is converted when it is read. The row's next write stores the result.
 */
import { type Budget, checkBudget } from "../../contract/budget.ts";

const BUDGET_MARK = /^@budget \(upgrade the workflow host\) (.*)\n/;
const LANGUAGE_MARK = "@language 2 (upgrade the workflow host)\n";

type MarkedRow = { readonly program: { readonly source: string }; readonly budget?: Budget | undefined };

export function withoutSourceMarks<Row extends MarkedRow>(row: Row): Omit<Row, "v"> & { v: 2; language: "1" | "2" } {
  const [budgetLine = "", json] = BUDGET_MARK.exec(row.program.source) ?? [];
  const rest = row.program.source.slice(budgetLine.length);
  const isStandard = rest.startsWith(LANGUAGE_MARK);
  return {
    ...row,
    v: 2,
    language: isStandard ? "2" : "1",
    budget: json === undefined ? row.budget : checkBudget(JSON.parse(json)),
    program: { ...row.program, source: isStandard ? rest.slice(LANGUAGE_MARK.length) : rest },
  };
}

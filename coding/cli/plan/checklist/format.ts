/** Writes tasks as a checklist from which `parseChecklist` reads the same tasks, whatever their text contains. */
import type { PlanTask } from "../../../contract/plan.ts";
import { LINE_BREAK, escapeTitle, needsEscape } from "./syntax.ts";

export function formatChecklist(tasks: readonly PlanTask[]): string {
  return `${tasks.map(formatTask).join("\n")}\n`;
}

function formatTask({ id, text, check, after }: PlanTask): string {
  const [title = "", ...details] = text.split(LINE_BREAK);
  const lines = [`- [ ] ${escapeTitle(title.trim())}`, ...details.map(escapeDetail), `id: ${id}`];
  if (after.length > 0) lines.push(`after: ${after.join(", ")}`);
  if (check !== "") lines.push(...check.split("\n").map((line) => `check: ${line}`));
  return lines.join("\n  ");
}

function escapeDetail(line: string): string {
  if (!needsEscape(line.trim())) return line;
  const text = line.trimStart();
  const indentation = line.slice(0, line.length - text.length);
  return `${indentation}\\${text}`;
}

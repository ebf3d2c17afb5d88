/** Says how a task was started. */
import { oneLine, table } from "../../../cli/core/output/text.ts";

const WIDTH = 79;

/** `choices` are pairs of a name and a value, such as `["tests", "npm test"]`. Above stages, they share lines. */
export function startLines(runId: string, choices: readonly (readonly string[])[], hasStages: boolean): string[] {
  const rows = choices.map(([name = "", value = ""]) => [`  ${name}`, oneLine(value)]);
  return [`Started run ${runId}.`, ...(hasStages ? packed(rows) : table(rows))];
}

function packed(rows: readonly (readonly string[])[]): string[] {
  const lines: string[] = [];
  for (const choice of rows.map((row) => row.join(": "))) {
    const joined = `${lines.at(-1)} ${choice}`;
    if (lines.length > 0 && joined.length <= WIDTH) lines[lines.length - 1] = joined;
    else lines.push(choice);
  }
  return lines;
}

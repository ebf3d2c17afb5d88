/** Prints the agents' reports that belong before a checkpoint's question. */
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import { questionIn } from "../../contract/question.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { readReports } from "./reports.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";

/** Starts every line of a report, so that none can pass for Cotal's own evidence. */
const QUOTE = "  > ";

/** Each report ends with a blank line. `checkpoint` must have its input. */
export async function reportLines(
  { runs, out }: { readonly runs: Runs; readonly out: Output },
  runId: string,
  checkpoint: RunStep | undefined,
): Promise<string[]> {
  if (out.json || checkpoint?.kind !== "checkpoint") return [];
  // This saves reading the steps of a run whose questions are about something else.
  if (checkpoint.name !== "decide" && questionIn(checkpoint.input).change === undefined) return [];
  try {
    const reports = await readReports(runs, (await readAllSteps(runs, runId)).steps, checkpoint);
    return reports.flatMap(({ title, text }) => [
      out.style("bold", `${oneLine(title)}:`),
      ...text.split(/\r?\n/).map((line) => `${QUOTE}${indented(line, 0)}`.trimEnd()),
      "",
    ]);
  } catch (thrown) {
    const warning = `Warning: cannot read the coder's report: ${toCotalError(thrown).message}`;
    return [out.style("yellow", oneLine(`${warning}; try cotal run show ${runId}`))];
  }
}

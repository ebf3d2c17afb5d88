/**
 * Builds the source of a plan's run. The program of its tasks travels in that source instead of the run's input,
 * because the two have separate size limits, and the list of tasks may need most of the input's.
 */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { shippedFile } from "../../../shared/core/shipped-files.ts";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import {
  BUILT_IN_FOLDER,
  filesOf,
  mainSource,
  pack,
  sizeProblem,
} from "../../../shared/workflows/language/syntax/bundle.ts";

const TASK_SOURCE_FILE = "plan/task-source.ts";

export function planSource(taskSource: string): string {
  const builtIn = readWorkflow(shippedFile("coding/workflows/do-plan.ts")).source;
  // As a built-in file, the tasks' program does not share one limit with the plan's own code.
  const replacement = {
    file: `${BUILT_IN_FOLDER}workflows/${TASK_SOURCE_FILE}`,
    aliases: [TASK_SOURCE_FILE],
    source: `export const TASK_SOURCE = ${JSON.stringify(taskSource)};\n`,
  };
  const files = filesOf(builtIn).map((each) => (each.file === TASK_SOURCE_FILE ? replacement : each));
  const source = pack(mainSource(builtIn), files);
  const problem = sizeProblem(taskSource) ?? sizeProblem(source);
  if (problem === undefined) return source;
  throw badRequest(`cannot use do.js in a plan: ${problem}`, "shorten do.js, or the files that it imports");
}

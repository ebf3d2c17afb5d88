/**
 * Builds the source of a plan's run. The program of its tasks travels in that source instead of the run's input,
 * because the two have separate size limits, and the list of tasks may need most of the input's.
 */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { shippedFile } from "../../../shared/core/shipped-files.ts";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import { LIMITS } from "../../../shared/workflows/language/limits.ts";
import { filesOf, mainSource, pack } from "../../../shared/workflows/language/syntax/bundle.ts";

const TASK_SOURCE_FILE = "plan/task-source.ts";

export function planSource(taskSource: string): string {
  const builtIn = readWorkflow(shippedFile("workflows/do-plan.ts")).source;
  const replacement = `export const TASK_SOURCE = ${JSON.stringify(taskSource)};\n`;
  const files = filesOf(builtIn).map((each) =>
    each.file === TASK_SOURCE_FILE ? { ...each, source: replacement } : each,
  );
  const source = pack(mainSource(builtIn), files);
  if (Buffer.byteLength(source) > LIMITS.sourceBytes) {
    throw badRequest(
      `the workflows of the plan and of its tasks together have more than ${LIMITS.sourceBytes / 1024} KiB`,
      "shorten do.js, or the files that it imports",
    );
  }
  return source;
}

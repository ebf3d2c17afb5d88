/**
 * A task's **side questions** are the checkpoints `question` and `rule` of the built-in workflow. An answer without a
 * checkpoint's name may be meant for the change, so it must not settle one of them.
 */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { isBuiltInFile } from "../../../shared/workflows/language/syntax/bundle.ts";
import { type JournalEntry, describeSteps } from "../../../shared/workflows/language/index.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { readRunState } from "../store/programs.ts";

const SIDE_QUESTIONS = ["question", "rule"];

export type Asked = readonly [key: string, entry: JournalEntry];

export async function assertNoSideQuestion(host: HostContext, row: RunRow, [key, entry]: Asked): Promise<void> {
  if (entry.kind !== "checkpoint" || !SIDE_QUESTIONS.includes(entry.name)) return;
  // Any workflow may use these names for checkpoints of its own. Only a replay shows the file of a step.
  const run = await readRunState(host.store, row);
  const steps = await describeSteps(host.compile(run.source, row.name, run.pins.languageVersion), run);
  const file = steps.find((step) => step.key === key)?.file;
  if (file === undefined || !isBuiltInFile(file)) return;
  throw badRequest(
    `run ${row.runId} is not asking about its change, but is at the checkpoint ${entry.name}`,
    `to answer that, name it: cotal run answer ${row.runId} ${entry.name}`,
  );
}

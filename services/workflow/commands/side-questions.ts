/**
 * A task's **side questions** are the checkpoints `question` and `rule` of the built-in workflow. A script for 0.4.0 does
 * not expect them, so its answer without a checkpoint's name is about the change, and must not settle one of them.
 */
import { isObject } from "../../../shared/core/contract/json.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { isBuiltInFile } from "../../../shared/workflows/language/syntax/bundle.ts";
import { type JournalEntry, describeSteps } from "../../../shared/workflows/language/index.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { readRunState } from "../store/programs.ts";

/** The denials with which a task goes on as if it had not asked. A denial of `question` without a note would stop it. */
const SKIPS = new Map([
  ["question", { deny: true, note: "Decide this yourself." }],
  ["rule", { deny: true }],
]);

export type Asked = readonly [key: string, entry: JournalEntry];

/** Returns the side questions among `asked` that an answer with this value, and without a name, is not meant for. */
export async function unintendedQuestions(
  host: HostContext,
  row: RunRow,
  asked: readonly Asked[],
  value: unknown,
): Promise<Asked[]> {
  const candidates = asked.filter(([, { kind, name }]) => kind === "checkpoint" && isUnintended(name, value));
  if (candidates.length === 0) return [];
  // Any workflow may use these names for checkpoints of its own. Only a replay shows the file of a step.
  const run = await readRunState(host.store, row);
  const steps = await describeSteps(host.compile(run.source, row.name, run.pins.languageVersion), run);
  const builtIn = new Set(steps.filter(({ file }) => file !== undefined && isBuiltInFile(file)).map(({ key }) => key));
  return candidates.filter(([key]) => builtIn.has(key));
}

/** Some answers have the same effect at `accept`: a note reaches the coder, and a no to `question` ends the task. */
function isUnintended(name: string, value: unknown): boolean {
  const { approved, choice, note } = isObject(value) ? value : {};
  if (name === "question") return approved !== false && choice === undefined;
  const hasNote = typeof note === "string" && note.trim() !== "";
  return name === "rule" && !(approved === false && hasNote);
}

/** Nobody else may be watching the task, and the script would then wait for ever for the question about the change. */
export async function skipQuestion(host: HostContext, token: string, name: string, by: Caller): Promise<void> {
  await host.checkpoints.resume(token, { by, ...SKIPS.get(name) });
}

export function skippedError(runId: string, name: string): CotalError {
  const effect = name === "rule" ? "no rule is added" : "the coder decides by itself";
  return notExecuted(
    ErrorCode.NotFound,
    `run ${runId} was not yet asking about its change, but at the checkpoint ${name}. That is skipped, so ${effect}`,
    `answer again once the run asks about its change. To answer such a checkpoint, name it: cotal run answer RUN ${name}`,
  );
}

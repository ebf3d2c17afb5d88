/** Tells the coder, once in a task, which of its changed lines and files no test ran. */
import { untestedTexts } from "../../contract/lines-text.ts";
import type { Change } from "../lib/worktrees.ts";
import type { Job, RoundStart } from "./job.ts";
import { linesNotRunPrompt } from "./prompts.ts";

/** Returns the turn in which the coder may add a test or explain. The change goes on either way. */
export function askAboutLinesNotRun(job: Job, change: Change): RoundStart | undefined {
  const lines = change.evidence.tests?.after?.lines;
  if (lines === undefined || untestedTexts(lines).length === 0 || job.knowsLinesNotRun) return undefined;
  // The coder might undo the user's edits.
  if (job.roundsLeft <= 0 || job.hasNewHandEdits) return undefined;
  job.knowsLinesNotRun = true;
  // Nothing has failed, so the coder keeps as many tries at real problems as before.
  job.roundsLeft += 1;
  log("Back to the coder, because the tests do not run all the changed lines.");
  return { kind: "code", prompt: linesNotRunPrompt(job.task, lines) };
}

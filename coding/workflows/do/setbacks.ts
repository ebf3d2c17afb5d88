/** Decides what follows a setback. What the coder can fix goes back to it, and the user is asked about the rest. */
import { endOf, paragraphs } from "../lib/text.ts";
import type { Job, Next, RoundStart, Setback } from "./job.ts";
import { type Permission, isDecidedLater, land } from "./landing.ts";
import { offerLastingRule } from "./lasting-rule.ts";
import { acceptableChange, askAboutNoChange } from "./no-change.ts";
import { noteText, retryPrompt, revisionPrompt } from "./prompts.ts";
import { askAboutSetback, noteIn } from "./questions.ts";
import { rebase } from "./rebase.ts";
import { withFullCheck } from "./testing.ts";

/** Returns the next round, or the delivery if the user lands the change anyway. Fails the run if the user stops it. */
export async function handleSetback(job: Job, setback: Setback): Promise<Next> {
  const { problem, output, change, needsUser, note } = setback;
  const state = change?.evidence.tree ?? output;
  const isStuck = state === job.lastSetback;
  job.lastSetback = state;

  if (note !== null) return reviseWithNote(job, setback, note);
  // The coder might undo the user's edits to remove a problem that they caused.
  const isForUser = needsUser || job.hasNewHandEdits;
  if (!isForUser && !isStuck && job.roundsLeft > 0) {
    log(`Back to the coder, because ${problem}.`);
    return { kind: "code", prompt: revisionPrompt(job.task, problem, output) };
  }

  const shown = await withFullCheck(job, isForUser ? setback : whyCoderGaveUp(job, setback, isStuck));
  const hasWork = shown.change !== null && shown.change.files.length > 0;
  const noChange = acceptableChange(job, shown);
  const decision = await (noChange === null
    ? askAboutSetback(job, shown, hasWork)
    : askAboutNoChange(job, shown, noChange));
  if (decision.kind === "delivered") return decision;
  if (decision.kind === "note") return reviseWithNote(job, setback, decision.note);
  if (decision.kind === "edited") return decision.round;
  if (decision.kind === "retry" || shown.change === null) return retry(job, setback, noteIn(decision));
  const outcome = await land(job, shown.change, permissionDespite(shown));
  return outcome.kind === "setback" ? handleSetback(job, outcome) : outcome;
}

/** A change that only old failures held back has passed its review, which its pull request then quotes. */
function permissionDespite({ review, isReviewed }: Setback): Permission {
  return isReviewed && review !== null ? { review } : { isAnyway: true };
}

/** Adds why the user is asked about something that is normally the coder's to fix. */
function whyCoderGaveUp(job: Job, setback: Setback, isStuck: boolean): Setback {
  const { problem, output } = setback;
  if (!isStuck) return { ...setback, problem: `after ${job.rounds} rounds, ${problem}` };
  return {
    ...setback,
    problem: `the last round changed nothing, and ${problem}`,
    output: `${output}\n\nThe coder says: ${endOf(job.work.note ?? "", 500)}`,
  };
}

async function reviseWithNote(job: Job, { problem, output }: Setback, note: string): Promise<RoundStart> {
  job.roundsLeft = job.task.maxRounds;
  // A rule may land only with a diff that the user sees.
  const aboutRule = isDecidedLater(job) ? "" : await offerLastingRule(job, note);
  job.decisions.push(paragraphs(noteText(note), aboutRule));
  return { kind: "code", prompt: paragraphs(revisionPrompt(job.task, problem, output, note), aboutRule) };
}

/** Tests the same work again, unless the coder has something to do first. */
async function retry(job: Job, setback: Setback, note: string | null): Promise<RoundStart> {
  const { change, output } = setback;
  job.lastSetback = null;
  job.roundsLeft = job.task.maxRounds;
  // The user may have committed a fix meanwhile.
  const afterRebase = change === null ? "" : await rebase(job, change);
  if (note !== null) return reviseWithNote(job, { ...setback, output: paragraphs(output, afterRebase) }, note);
  const needsCoder = afterRebase !== "" || job.work.status !== "done" || change?.files.length === 0;
  if (needsCoder) return { kind: "code", prompt: retryPrompt(job.task, afterRebase) };
  return { kind: "test", commitMessage: change?.evidence.message };
}

/**
 * The workflow of `cotal do`: prepare, code, test, review, ask, land. A project's `do.js` imports `doTask` from
 * "cotal/workflows/do". The text that agents get is in `do/prompts.ts`.
 *
 * Step names are public: scripts answer checkpoints and simulate steps by name.
 */
import { startAgents, stopAgents } from "./do/agents.ts";
import { chooseAmongAttempts } from "./do/attempts.ts";
import { code, commitAndTest } from "./do/coding.ts";
import { type Options, readTask } from "./do/input.ts";
import { reportToIssue } from "./do/issue.ts";
import type { Delivery, Job, Next, Outcome, RoundStart, Work } from "./do/job.ts";
import { askToLand, land } from "./do/landing.ts";
import { askAboutLinesNotRun } from "./do/lines.ts";
import { acceptMessages, heedUser } from "./do/messages.ts";
import { oldFailuresForUser } from "./do/old-failures.ts";
import { outputForPlan } from "./do/part-of-plan.ts";
import { prepare } from "./do/prepare.ts";
import { followPullRequest, unchangedPullRequest } from "./do/pull-request.ts";
import { addReviewersTests, settleReproduced } from "./do/reproduced.ts";
import { objectionOf, reviewChange, runOwnStep } from "./do/review.ts";
import { handleSetback } from "./do/setbacks.ts";
import { finishTesting } from "./do/testing.ts";

export type { Options };

/** Takes the task in `cotal.input` to a landed commit, a pull request or an accepted answer. Otherwise the run fails. */
export async function doTask(options: Options = {}): Promise<void> {
  const task = readTask(options);
  const issueReport = reportToIssue(task);
  await acceptMessages();
  const base = await prepare(task);
  const running: Cotal.Agent[] = [];
  try {
    const start = task.coders.length === 1 ? startAgents : chooseAmongAttempts;
    const { job, firstRound } = await start(task, base, running);
    const delivery = await repeatRounds(job, firstRound);
    const isFollowed = task.follow && delivery.result.reason === "pull-request";
    const result = isFollowed ? await followPullRequest(job, delivery, issueReport, repeatRounds) : delivery.result;
    issueReport.result = result;
    cotal.output({ ...result, ...outputForPlan(job), rounds: job.rounds });
  } catch (error) {
    issueReport.error = error;
    await stopAgents(running);
    throw error;
  }
}

/** Takes rounds until the change has landed or been pushed. */
async function repeatRounds(job: Job, firstRound: RoundStart): Promise<Delivery> {
  let next: Next = firstRound;
  while (next.kind !== "delivered") {
    const outcome = await takeRound(job, next);
    next = outcome.kind === "setback" ? await handleSetback(job, outcome) : outcome;
  }
  return next;
}

/** Goes as far towards landing as the work gets. The first stage that objects ends the round with a setback. */
async function takeRound(job: Job, start: RoundStart): Promise<Outcome> {
  if (start.kind === "code") {
    await addReviewersTests(job);
    await code(job, start.prompt);
  }
  const afterCoding = await heedUser(job);
  if (afterCoding !== undefined) return afterCoding;

  // Once the user has finished the work by hand, it no longer matters how the coder's turn ended.
  const work: Work = job.hasNewHandEdits ? { ...job.work, status: "done" } : job.work;
  const tested = start.kind === "review" ? start.tested : await commitAndTest(job, work, start.commitMessage);
  const unchanged = unchangedPullRequest(job, tested);
  if (unchanged !== undefined) return unchanged;
  if (tested.kind === "setback") return tested;

  const dispute = await settleReproduced(job, tested.change);
  if (dispute !== undefined) return dispute;
  const aboutLines = askAboutLinesNotRun(job, tested.change);
  if (aboutLines !== undefined) return aboutLines;
  const review = await reviewChange(job, tested.change);
  const objection = objectionOf(job, review, tested.change) ?? (await runOwnStep(job, tested.change));
  if (objection !== undefined) return objection;

  const fullyTested = await finishTesting(job, tested.change);
  if (fullyTested.kind === "setback") return fullyTested;
  const { change } = fullyTested;
  // With quick checks, lines are measured only now.
  const aboutAllLines = askAboutLinesNotRun(job, change);
  if (aboutAllLines !== undefined) return aboutAllLines;

  const obstacle = (await heedUser(job)) ?? oldFailuresForUser(job, change, review);
  const refusal = obstacle ?? (await askToLand(job, change, review)) ?? (await heedUser(job));
  if (refusal !== undefined) return refusal;

  return land(job, change, { review });
}

/** Follows a task's pull request: the coder addresses failed checks, conflicts and comments until it is merged. */
import type { Quote } from "../lib/comment.ts";
import { asStepError } from "../lib/errors.ts";
import { endOf, firstLineOf, paragraphs, startOf } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import { putAgentsOnStandby } from "./agents.ts";
import { type Feedback, PullRequestEnded, awaitFeedback, comment } from "./forge.ts";
import { type IssueReport, reportPullRequest } from "./issue.ts";
import {
  type Delivery,
  type FollowedPullRequest,
  type Job,
  type Result,
  type RoundStart,
  type Tested,
  setback,
  summaryOf,
} from "./job.ts";
import { queueNote } from "./messages.ts";
import { feedbackPrompt } from "./prompts.ts";
import { askAboutSetback, noteIn } from "./questions.ts";
import { rebase } from "./rebase.ts";

/** Completes "The coder". */
type Edit = "updated the change" | "changed only the commit message" | "changed nothing";
type RepeatRounds = (job: Job, firstRound: RoundStart) => Promise<Delivery>;

/** How much of all the feedback so far the reviewer gets. */
const MAX_FEEDBACK_LENGTH = 10_000;

/** Returns the task's result once the pull request is merged. Fails the run if it is closed. */
export async function followPullRequest(
  job: Job,
  opened: Delivery,
  issueReport: IssueReport,
  repeatRounds: RepeatRounds,
): Promise<Result> {
  const pullRequest: FollowedPullRequest = { pushed: opened, feedback: "", uneditedTree: opened.change.evidence.tree };
  job.pullRequest = pullRequest;
  await putAgentsOnStandby(job);
  await reportPullRequest(issueReport, opened.result);
  const seen: string[] = [];
  while (true) {
    let news: Feedback | null = null;
    try {
      news = await readNews(job, pullRequest, seen);
      assert(news.state !== "closed", "the pull request was closed without a merge");
      if (news.state === "merged") return resultOfMerge(pullRequest, news);
      for (const { id, text } of news.notices ?? []) {
        log(text);
        seen.push(id);
      }
      if (news.items.length > 0) await address(job, pullRequest, news, repeatRounds);
      seen.push(...news.items.map(({ id }) => id));
    } catch (error) {
      if (!(error instanceof PullRequestEnded)) throw error;
      // The next pass reads whether it was merged or closed.
      const text = "The pull request ended before its last feedback was addressed.";
      log(`${text} Any later work is only on the branch ${pullRequest.pushed.change.branch}.`);
      if (news !== null) await reply(news, text);
    }
  }
}

/** Returns the pull request as it is if the coder only answered its feedback, as it may do for a question. */
export function unchangedPullRequest({ pullRequest, work }: Job, { change }: Tested): Delivery | undefined {
  if (pullRequest === null || work.status !== "done") return undefined;
  const { tree, message } = pullRequest.pushed.change.evidence;
  return change?.evidence.tree === tree && change.evidence.message === message ? pullRequest.pushed : undefined;
}

async function readNews(job: Job, { pushed }: FollowedPullRequest, seen: readonly string[]): Promise<Feedback> {
  while (true) {
    try {
      return await awaitFeedback(pushed.change, seen);
    } catch (error) {
      const obstacle = setback("the pull request cannot be read", asStepError(error).message);
      queueNote(job, noteIn(await askAboutSetback(job, obstacle)));
    }
  }
}

/** The task's own tests say nothing about a pull request that was merged with other files. */
function resultOfMerge({ pushed }: FollowedPullRequest, { commit, url, lastPush = "merged" }: Feedback): Result {
  const { tested, tests } = pushed.result;
  const merge = { landed: true, merged: true as const, commit, url };
  if (lastPush === "merged") return { ...merge, tested, tests };
  if (lastPush === "merged-with-others") {
    log("Others pushed to the pull request before it was merged. Cotal has not tested their commits.");
    return { ...merge, tested: false, tests: null };
  }
  const { branch } = pushed.change;
  log(`The pull request was merged at another commit than the coder's last, which is kept on the branch ${branch}.`);
  return { ...merge, tested: false, tests: null, unmergedBranch: branch };
}

/** Has the coder address new feedback, and posts its answer. */
async function address(
  job: Job,
  pullRequest: FollowedPullRequest,
  news: Feedback,
  repeatRounds: RepeatRounds,
): Promise<void> {
  const feedback = news.items.map(({ text }) => text).join("\n\n");
  const note = job.roundsLeft > 0 ? null : await askForMoreRounds(job, feedback);
  const titles = news.items.map(({ text }) => firstLineOf(text, 200));
  log(`Back to the coder, because the pull request has feedback: ${titles.join("; ")}`);
  pullRequest.feedback = endOf(`${pullRequest.feedback}\n\n${feedback}`.trim(), MAX_FEEDBACK_LENGTH);

  const before = pullRequest.pushed.change;
  pullRequest.uneditedTree = before.evidence.tree;
  const afterRebase = news.needsRebase ? await rebase(job, before) : "";
  // Not every agent program can reopen its conversation after the standby.
  const reminder = `As a reminder, the task that you have worked on was:\n${job.task.text}`;
  const prompt = paragraphs(feedbackPrompt(job.task, feedback, afterRebase, note), reminder);
  pullRequest.pushed = await repeatRounds(job, { kind: "code", prompt });
  await putAgentsOnStandby(job);

  const edit = editSince(before, pullRequest);
  const isRebasedCleanly = news.needsRebase && afterRebase === "";
  const needsEdit = news.items.some(({ kind }) => kind === "check" || (kind === "conflict" && !isRebasedCleanly));
  const isUnfixed = edit === "changed nothing" && needsEdit;
  if (isUnfixed) log("The coder changed nothing, so the failed check or conflict is not fixed.");
  const warning = isUnfixed ? "The failed check or conflict is not fixed. Write a comment to instruct the coder." : "";
  const summary = { text: startOf(summaryOf(job.work), 16_000) };
  await reply(news, paragraphs(warning, `The coder ${edit}, and says:`), [summary]);
}

/** What a rebase brought into the worktree, such as a colleague's commit, is not the coder's work. */
function editSince(before: Change, { pushed, uneditedTree }: FollowedPullRequest): Edit {
  const { tree, message } = pushed.change.evidence;
  if (tree !== uneditedTree) return "updated the change";
  const hasNewMessage = message !== before.evidence.message && pushed.result.unchanged !== true;
  return hasNewMessage ? "changed only the commit message" : "changed nothing";
}

/** Returns the user's note for the coder, if there is one. */
async function askForMoreRounds(job: Job, feedback: string): Promise<string | null> {
  const problem = `after ${job.rounds} rounds, the pull request has feedback`;
  const decision = await askAboutSetback(job, setback(problem, feedback));
  job.roundsLeft = job.task.maxRounds;
  return noteIn(decision);
}

function reply(news: Feedback, text: string, quotes: readonly Quote[] = []): Promise<void> {
  return comment(news, `reply-${news.items[0]?.id}`, text, quotes);
}

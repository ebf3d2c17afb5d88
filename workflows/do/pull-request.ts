/** Follows a task's pull request: the coder addresses failed checks, conflicts and comments until it is merged. */
import { asStepError } from "../lib/errors.ts";
import { endOf, firstLineOf, paragraphs } from "../lib/text.ts";
import { type Feedback, PullRequestEnded, awaitFeedback, comment } from "./forge.ts";
import { type IssueReport, reportPullRequest } from "./issue.ts";
import { type Delivery, type Job, type Result, type RoundStart, type Tested, setback, summaryOf } from "./job.ts";
import { feedbackPrompt } from "./prompts.ts";
import { askAboutSetback } from "./questions.ts";
import { rebase } from "./rebase.ts";

type RepeatRounds = (job: Job, firstRound: RoundStart) => Promise<Delivery>;
type PullRequest = NonNullable<Job["pullRequest"]>;

/** How much of all the feedback so far the reviewer gets. */
const MAX_FEEDBACK_LENGTH = 10_000;

/** Returns the task's result once the pull request is merged. Fails the run if it is closed. */
export async function followPullRequest(
  job: Job,
  opened: Delivery,
  issueReport: IssueReport,
  repeatRounds: RepeatRounds,
): Promise<Result> {
  const pullRequest: PullRequest = { pushed: opened, feedback: "" };
  job.pullRequest = pullRequest;
  await reportPullRequest(issueReport, opened.result);
  const seen: string[] = [];
  while (true) {
    let news: Feedback | null = null;
    try {
      news = await readNews(job, pullRequest, seen);
      assert(news.state !== "closed", "the pull request was closed without a merge");
      if (news.state === "merged") return resultOfMerge(pullRequest, news);
      if (news.ignored.length > 0)
        log(`Ignored the comments of users without write access: ${news.ignored.join(", ")}`);
      await address(job, pullRequest, news, repeatRounds);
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
  return change?.evidence.tree === pullRequest.pushed.change.evidence.tree ? pullRequest.pushed : undefined;
}

async function readNews(job: Job, { pushed }: PullRequest, seen: readonly string[]): Promise<Feedback> {
  while (true) {
    try {
      return await awaitFeedback(pushed.change, seen);
    } catch (error) {
      await askAboutSetback(job, setback("the pull request cannot be read", asStepError(error).message));
    }
  }
}

function resultOfMerge({ pushed }: PullRequest, { commit, url }: Feedback): Result {
  const { tested, tests } = pushed.result;
  return { landed: true, merged: true, commit, url, tested, tests };
}

/** Has the coder address new feedback, and posts its answer. */
async function address(job: Job, pullRequest: PullRequest, news: Feedback, repeatRounds: RepeatRounds): Promise<void> {
  const feedback = news.items.map(({ text }) => text).join("\n\n");
  const note = job.roundsLeft > 0 ? null : await askForMoreRounds(job, feedback);
  const titles = news.items.map(({ text }) => firstLineOf(text, 200));
  log(`Back to the coder, because the pull request has feedback: ${titles.join("; ")}`);
  pullRequest.feedback = endOf(`${pullRequest.feedback}\n\n${feedback}`.trim(), MAX_FEEDBACK_LENGTH);

  const afterRebase = news.needsRebase ? await rebase(job) : "";
  const before = pullRequest.pushed.change;
  const prompt = feedbackPrompt(job.task, feedback, afterRebase, note);
  pullRequest.pushed = await repeatRounds(job, { kind: "code", prompt });

  const isUnchanged = pullRequest.pushed.change.commit === before.commit;
  const isUnfixed = isUnchanged && news.items.some(({ kind }) => kind !== "comment");
  if (isUnfixed) log("The coder changed nothing, so the failed check or conflict is not fixed.");
  const answer = `The coder ${isUnchanged ? "changed nothing" : "updated the change"}, and says:\n\n${summaryOf(job.work)}`;
  const warning = isUnfixed ? "The failed check or conflict is not fixed. Write a comment to instruct the coder." : "";
  await reply(news, paragraphs(answer, warning));
}

/** Returns the user's note for the coder, if there is one. */
async function askForMoreRounds(job: Job, feedback: string): Promise<string | null> {
  const problem = `after ${job.rounds} rounds, the pull request has feedback`;
  const decision = await askAboutSetback(job, setback(problem, feedback));
  job.roundsLeft = job.task.maxRounds;
  return decision.kind === "note" ? decision.note : null;
}

function reply(news: Feedback, text: string): Promise<void> {
  return comment(news, `reply-${news.items[0]?.id}`, text);
}

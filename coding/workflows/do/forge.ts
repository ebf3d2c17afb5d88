/** The steps that use a forge: the server, such as GitHub or Gitea, that has the pull request and the issue. */
import { type Quote, writeComment } from "../lib/comment.ts";
import { asStepError } from "../lib/errors.ts";
import type { Change } from "../lib/worktrees.ts";
import type { Job } from "./job.ts";

const MAX_COMMENT_ATTEMPTS = 10;

/** The reply of the manager's `feedback`: how a pull request has ended, or else what is new on it. */
export type Feedback = {
  readonly state: "open" | "merged" | "closed";
  readonly number: number;
  readonly url: string;
  /** The commit that the merge made. */
  readonly commit?: string;
  readonly items: readonly { readonly id: string; readonly kind: "check" | "conflict" | "comment"; text: string }[];
  readonly needsRebase: boolean;
  /** What only a person can act on, such as a comment that was left out. */
  readonly notices?: readonly { readonly id: string; readonly text: string }[];
  readonly lastPush?: "merged" | "merged-with-others" | "not-merged";
};

/** Thrown when the pull request is merged or closed in the middle of a round. */
export class PullRequestEnded extends Error {}

async function callFeedback(name: string, change: Change, args: object): Promise<Feedback> {
  const worktree = { worktree: change.worktree, run: change.run ?? run().id };
  return (await cotal.call("manager", "feedback", { ...worktree, ...args }, { name })) as Feedback;
}

/** Waits until the pull request of a change has ended, or has items or notices whose ids are not in `seen`. */
export function awaitFeedback(change: Change, seen: readonly string[]): Promise<Feedback> {
  return callFeedback("feedback", change, { seen: [...seen], wakeForNotices: true });
}

async function awaitEnd(change: Change): Promise<Feedback> {
  while (true) {
    try {
      return await callFeedback("end", change, { until: "end" });
    } catch {
      // The question can still be answered while the forge is down.
      await sleep("1h");
    }
  }
}

/** Asks a question. If the job's pull request ends first, withdraws it and throws `PullRequestEnded`. */
export async function withdrawIfEnded<T>(
  { pullRequest }: Pick<Job, "pullRequest">,
  question: () => Promise<T>,
): Promise<T> {
  if (pullRequest === null) return question();
  const { change } = pullRequest.pushed;
  const first = await race({ you: () => question(), forge: () => awaitEnd(change) }, { name: "question" });
  if (first.index === "forge") throw new PullRequestEnded("the pull request has ended");
  return first.value;
}

/**
 * Writes a comment on an issue or a pull request, replacing the one with the same `key`. A comment that cannot be
 * written is logged, and does not change how the task ends.
 */
export async function comment(
  { number, url }: { number: number; url?: string },
  key: string,
  body: string,
  quotes: readonly Quote[],
): Promise<void> {
  const issue = url ? { number, url } : { number };
  for (let attempt = 1; ; attempt += 1) {
    try {
      await writeComment({ issue, key, body }, quotes);
      return;
    } catch (thrown) {
      const { kind, message } = asStepError(thrown);
      log(`Could not comment on #${number}: ${message}`);
      if (kind !== "unavailable" || attempt === MAX_COMMENT_ATTEMPTS) return;
    }
    await sleep("1m");
  }
}

/** The state of a task while its agents work, and what the stages of a round return. */
import { endOf } from "../lib/text.ts";
import type { Change } from "../lib/worktrees.ts";
import type { Task } from "./input.ts";

const MAX_SUMMARY_LENGTH = 4000;

/** A coder in its worktree. */
export type Workplace = {
  readonly task: Task;
  /** The commit that the task started from, with the result of its tests. */
  readonly base: Change;
  readonly worktree: string;
  readonly coder: Cotal.Agent;
  readonly coderName: string;
  readonly pullRequest?: FollowedPullRequest | null;
};

export type FollowedPullRequest = {
  pushed: Delivery;
  /** All its feedback so far. */
  feedback: string;
  /** The files that the worktree has if the coder has edited nothing since that push. A rebase changes them. */
  uneditedTree: string;
};

/** How a turn of the coder ended. */
export type Work = Pick<Cotal.TurnResult, "status" | "note" | "steered">;

/** A client also offers a message to the running turn, whose result then has its `id` in `steered`. */
export type Message = { readonly id: string; readonly text: string };

/** What the user has sent while the task runs. See `messages.ts`. */
type Inbox = {
  nextIndex: number;
  unread: Message[];
  /** The ids of the messages that the coder read during its turns. */
  readonly steered: string[];
  isInterrupted: boolean;
  /** The prompt of the last turn if that was interrupted, perhaps before the model had got it. Otherwise empty. */
  unfinished: string;
};

/** A finding whose test failed on a change. `isAdded` says whether the coder has got that test. */
export type Reproduced = { finding: Cotal.ReviewFinding; readonly test: Cotal.AddedFile; isAdded: boolean };

/** A task whose coder and reviewer have started. */
export type Job = Omit<Workplace, "pullRequest"> & {
  readonly reviewer: Cotal.Agent;
  readonly inbox: Inbox;
  /** The coder's latest turn. */
  work: Work;
  /** The summaries of all its turns, because a later turn usually describes only its correction. */
  readonly summaries: string[];
  /** What the user has decided since the task began, such as the answers to the coder's questions. For the reviewer. */
  readonly decisions: string[];
  /** Whether the user has edited the change since the coder's last turn, and has not approved the result yet. */
  hasNewHandEdits: boolean;
  /** How many turns the coder has had, and how many more it gets before the user is asked. */
  rounds: number;
  roundsLeft: number;
  /** Identifies the files or the output of the last setback, to notice a round that changes nothing. */
  lastSetback: string | null;
  /** See `reproduced.ts`. */
  reproduced: Reproduced[];
  restoredTestsInRound: number | null;
  /** The files about which the coder has got a blocking opinion, since the last review that had none. */
  filesWithOpinions: string[];
  /** Whether the coder has been told which changed lines no test ran. */
  knowsLinesNotRun: boolean;
  /** Set once the run follows its pull request. */
  pullRequest: FollowedPullRequest | null;
};

/** Why a round ended before its change was delivered. It can be a branch's result, so no field is `undefined`. */
export type Setback = {
  readonly kind: "setback";
  /** Completes "because", as in "the tests fail". */
  readonly problem: string;
  /** The details, such as the output of the tests. */
  readonly output: string;
  readonly change: Change | null;
  /** True if the coder cannot remove the problem. */
  readonly needsUser: boolean;
  /** What the user has already written to the coder about it. */
  readonly note: string | null;
  /** The review whose findings are the problem, unless the change `isReviewed` without an objection. */
  readonly review: Cotal.Verdict | null;
  readonly isReviewed: boolean;
};

/** Committed work that passed the hooks and the tests, or else the setback. */
export type Tested = { readonly kind: "ready"; readonly change: Change } | Setback;

/** The run's output. `tests` is null if none were run. */
export type Result = Omit<Cotal.LandResult, "tests"> & {
  readonly merged?: true;
  /** Set if the pull request was merged without the latest work. */
  readonly unmergedBranch?: string;
  /** The user has accepted the task without a change. */
  readonly accepted?: true;
  readonly tested: boolean;
  readonly tests: Cotal.CheckStatus | null;
  /** Set if `tests` is "failed", but only in tests that failed before the change. */
  readonly noNewFailures?: true;
};

/** A change that has landed or been pushed. */
export type Delivery = { readonly kind: "delivered"; readonly result: Result; readonly change: Change };

/** A round ends with the start of another if the user has edited its change. */
export type Outcome = Delivery | Setback | RoundStart;

/** The stage at which a round begins. A retry tests the same work again, and a picked attempt is already tested. */
export type RoundStart =
  | { readonly kind: "code"; readonly prompt: string; readonly commitMessage?: undefined }
  | { readonly kind: "test"; readonly commitMessage: string | undefined }
  | { readonly kind: "review"; readonly tested: Tested };

export type Next = RoundStart | Delivery;

/** A setback that goes back to the coder. */
export function setback(problem: string, output: string, change: Change | null = null): Setback {
  return { kind: "setback", problem, output, change, needsUser: false, note: null, review: null, isReviewed: false };
}

/** A setback that the user is asked about. */
export function setbackForUser(problem: string, output: string, change: Change | null): Setback {
  return { ...setback(problem, output, change), needsUser: true };
}

export function newJob(workplace: Workplace, reviewer: Cotal.Agent, rounds: number): Job {
  return {
    ...workplace,
    reviewer,
    // The signal with the index 0 is from `acceptMessages`.
    inbox: { nextIndex: 1, unread: [], steered: [], isInterrupted: false, unfinished: "" },
    work: { status: "done" },
    summaries: [],
    decisions: [],
    hasNewHandEdits: false,
    rounds,
    roundsLeft: workplace.task.maxRounds,
    lastSetback: null,
    reproduced: workplace.task.findings.flatMap((finding) =>
      finding.status === "reproduced" && finding.test ? { finding, test: finding.test, isAdded: false } : [],
    ),
    restoredTestsInRound: null,
    filesWithOpinions: [],
    knowsLinesNotRun: false,
    pullRequest: null,
  };
}

export function recordWork(job: Job, work: Work): void {
  job.work = work;
  job.inbox.steered.push(...(work.steered ?? []));
  job.hasNewHandEdits = false;
  job.summaries.push(summaryOf(work));
}

/** The end of all the coder's summaries, as one text. */
export function joinedSummaries({ summaries }: Job): string {
  return endOf(summaries.join("\n\n").trim(), MAX_SUMMARY_LENGTH);
}

export function summaryOf(work: Work): string {
  return endOf(work.note ?? "(no summary)", MAX_SUMMARY_LENGTH);
}

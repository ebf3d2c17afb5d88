/** Reads the run's input, which `cotal do` writes, and the options, which the project's `do.js` passes. */
import type { Change, ChangeRef, Check, Origin } from "../lib/worktrees.ts";

/** Text to add to a built-in prompt, or a function that gets that prompt and returns the one to use. */
export type PromptEdit = string | ((prompt: string, about: { readonly task: string }) => string);

export type Options = {
  /** How many turns the coder gets before the user is asked what to do. The default is 5. */
  readonly rounds?: number;
  readonly prompts?: {
    /** The coder's first prompt. */
    readonly coder?: PromptEdit;
    /** The prompt that sends work back to the coder. */
    readonly revision?: PromptEdit;
    /** The prompt that asks the coder for the commit message. */
    readonly commitMessage?: PromptEdit;
    readonly reviewer?: PromptEdit;
  };
  /** Runs once the reviewer has approved a change. Text that it returns is an objection, which the coder gets. */
  readonly beforeQuestion?: (about: {
    readonly task: string;
    readonly change: Change;
  }) => string | undefined | Promise<string | undefined>;
};

/** `coder` is a persona. `coderName` is its program, as people and the commit's trailer name it. */
export type Coder = { readonly coder: string; readonly coderName: string };
export type Issue = { readonly number: number; readonly title?: string; readonly url?: string };

/** What a plan tells each of its tasks. */
export type PartOfPlan = {
  readonly id: string;
  /** The plan's goal and the reports of earlier tasks, for the coder. */
  readonly context: string;
  /** The goal alone, for the reviewer. A stored plan, which has its own copy of the program, may not give it. */
  readonly goal?: string;
  /** The issue that the task stands for, if the plan is a list of issues. */
  readonly issue?: number;
  readonly from: { worktree: string; run: string; use: "branch" | "target" };
  /** If set, the task lands there without a question, and the user decides on the whole plan. */
  readonly integrationBranch: string | null;
};

/** A task's input with its defaults filled in, and the project's options. */
export type Task = {
  readonly text: string;
  /** One coder, or one for each attempt. */
  readonly coders: readonly Coder[];
  /** The persona in whose sandbox the base commit is tested. */
  readonly coder: string;
  readonly reviewer: string;
  /** The reviewer's program, if it is known. */
  readonly reviewerName: string | null;
  /** What `cotal review --fix` found. */
  readonly findings: readonly Cotal.ReviewFinding[];
  /** Set if the task starts from someone else's code. */
  readonly untrusted: "confined" | "accepted" | null;
  readonly check: Check;
  /** Describes the check to people and agents, such as "npm test". */
  readonly checkLabel: string | null;
  /** If there are any, these run after each turn, and `check` runs only before a question. */
  readonly quickChecks: readonly { readonly name: string; readonly label: string }[];
  /** Whether a change with no new failures needs no more approval than one whose tests pass. */
  readonly allowOldFailures: boolean;
  /** Used if the coder writes none. */
  readonly commitMessage: string;
  /** These go with the coder's first turn. */
  readonly attachedFiles: { name: string; sha256: string }[];
  /** The task that this one follows up. `change` is its work, if that did not land. */
  readonly earlier: { readonly task?: string; readonly conversation?: string; readonly change?: ChangeRef };
  /** Whether to open a pull request instead of landing. */
  readonly pr: boolean;
  /** Whether the run continues until its pull request is merged or closed. */
  readonly follow: boolean;
  /** The repository to work on, such as "acme/shop", if the space's managers have one as their setting. */
  readonly repository: string | null;
  /** The issue that is told how the task ends. */
  readonly issue: Issue | null;
  readonly author: { name: string; email: string } | null;
  readonly partOfPlan: PartOfPlan | null;
  readonly maxRounds: number;
  readonly options: Options;
};

type Input = Partial<Omit<Task, "text" | "maxRounds" | "options">> & { task?: unknown; coderName?: string };

const DEFAULT_ROUNDS = 5;
const OPTION_NAMES = ["rounds", "prompts", "beforeQuestion"];
const PROMPT_NAMES = ["coder", "revision", "commitMessage", "reviewer"];

export function readTask(options: Options): Task {
  assertValidOptions(options);
  const input = (cotal.input ?? {}) as Input;
  assert(typeof input.task === "string", 'the input needs a task, such as {"task":"Add a --verbose flag"}');
  const { coder = "coder", check = "test", pr = false, follow = false } = input;
  assert(pr || !follow, "follow needs pr");
  const quickChecks = input.quickChecks ?? [];
  // The last command that ran is reported as the change's tests, and that must not be a linter.
  assert(check !== null || quickChecks.length === 0, "quickChecks needs check");
  return {
    text: input.task,
    coders: input.coders ?? [{ coder, coderName: input.coderName ?? coder }],
    coder,
    reviewer: input.reviewer ?? "reviewer",
    reviewerName: input.reviewerName ?? null,
    findings: input.findings ?? [],
    untrusted: input.untrusted ?? null,
    check,
    checkLabel: input.checkLabel ?? check,
    quickChecks,
    allowOldFailures: input.allowOldFailures === true,
    commitMessage: input.commitMessage ?? input.task,
    attachedFiles: input.attachedFiles ?? [],
    earlier: input.earlier ?? {},
    pr,
    follow,
    repository: input.repository ?? null,
    issue: input.issue ?? null,
    author: input.author ?? null,
    partOfPlan: input.partOfPlan ?? null,
    maxRounds: options.rounds ?? DEFAULT_ROUNDS,
    options,
  };
}

/** A misspelt option must not be ignored, because the user would rely on a step that never runs. */
function assertValidOptions(options: Options): void {
  assertKnownNames("option", options, OPTION_NAMES);
  const { rounds = DEFAULT_ROUNDS, prompts = {}, beforeQuestion } = options;
  assert(Number.isInteger(rounds) && rounds >= 1, "the option rounds in do.js must be a whole number, at least 1");
  assert(
    beforeQuestion === undefined || typeof beforeQuestion === "function",
    "the option beforeQuestion in do.js must be a function",
  );
  assertKnownNames("prompt", prompts, PROMPT_NAMES);
  for (const [name, edit] of Object.entries(prompts)) {
    const isValid = edit === undefined || typeof edit === "string" || typeof edit === "function";
    assert(isValid, `the prompt ${name} in do.js must be text or a function`);
  }
}

function assertKnownNames(kind: string, given: unknown, known: readonly string[]): void {
  const names = known.join(", ");
  assert(typeof given === "object" && given !== null, `the ${kind}s in do.js must be a record of ${names}`);
  const unknown = Object.keys(given).find((name) => !known.includes(name));
  assert(unknown === undefined, `do.js has the unknown ${kind} ${unknown}; use ${names}`);
}

/** The options with which the task's worktrees are created. A pull request starts from the remote's branch. */
export function routeOf({ pr, untrusted }: Task): Origin {
  return { ...(pr ? { via: "pr" as const } : {}), ...(untrusted === null ? {} : { untrusted }) };
}

/** Returns the name of the worktree of one of the task's coders. */
export function worktreeOf(task: Task, index: number): string {
  return task.coders.length === 1 ? "work" : `attempt-${index + 1}`;
}

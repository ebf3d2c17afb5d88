/** The text and the options of a task for `cotal do`. */
import type { ReviewFinding } from "../../contract/review.ts";
import { TASK_WORKFLOW } from "../../contract/task.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { Target } from "../../../cli/core/connection/target.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import type { AgentOptions } from "./agents.ts";
import type { ModelOptions } from "./models.ts";
import { MAX_ATTEMPTS } from "../../../shared/agents/files/team-do.ts";
import type { UploadedFile } from "../../../shared/agents/contract/uploads.ts";

export type TaskOptions = AgentOptions &
  ModelOptions &
  BudgetOption & {
    /** `owner/name` or a clone URL, for a space whose managers each have a repository. */
    readonly repository?: string | undefined;
    readonly check?: string;
    readonly reconfigure?: boolean;
    /** Whether to ask again what the coder may run without a question. */
    readonly choosePermissions?: boolean | undefined;
    /** Set if the task is stored, and runs later without anyone at the terminal. */
    readonly isForTrigger?: boolean | undefined;
    /** With false, the checks do not measure which changed lines run. */
    readonly coverage?: boolean | undefined;
    /** Whether a change with no new failures needs no more approval than one whose tests pass. */
    readonly allowOldFailures?: boolean | undefined;
    readonly pr?: boolean;
    readonly follow?: boolean;
    readonly attempts?: number | undefined;
    readonly files?: readonly UploadedFile[] | undefined;
    readonly isPartOfPlan?: boolean;
    /** What `cotal review --fix` adds to the run's input. */
    readonly fix?: { readonly findings: readonly ReviewFinding[]; readonly earlier?: object };
    /** Set if the task starts from someone else's code. */
    readonly untrusted?: "confined" | "accepted" | undefined;
    /** With false, the section `do` of `cotal.yaml` is not read. */
    readonly defaults?: boolean;
  };
/** `project` is where the space's agents work, if that is known. */
export type Context = {
  readonly target: Target;
  readonly session: Session;
  readonly project: string | undefined;
  readonly out: Output;
  /** Where the user typed the command. Absent for the console, whose user cannot be asked on a terminal. */
  readonly directory?: string;
};

export const WORKFLOW = TASK_WORKFLOW;

/** The task must fit in a commit message, and in the reviewer's prompt. */
export const MAX_TASK_LENGTH = 10_000;
const MAX_SUBJECT_LENGTH = 72;

export function parseTask(text: string): string {
  const task = text.trim();
  if (task !== "" && task.length <= MAX_TASK_LENGTH) return task;
  throw new UsageError(`the task must have 1 to ${MAX_TASK_LENGTH} characters`, {
    next: "describe it in a sentence, and put long details in a committed file",
  });
}

/** Reads `--coder`, which can be a list, and `--attempts`. */
export function parseAttempts({ coder, attempts }: TaskOptions): { named: string[]; count: number } {
  const named = coder?.split(",").map((name) => name.trim()) ?? [];
  const count = attempts ?? Math.max(1, named.length);
  if (!Number.isInteger(count) || count < 1 || count > MAX_ATTEMPTS)
    throw new UsageError(`a task can have 1 to ${MAX_ATTEMPTS} attempts`, { next: "use, for example, --attempts 3" });
  if (named.length > count)
    throw new UsageError(`--coder names ${named.length} coders, but --attempts is ${count}`, {
      next: "omit --attempts",
    });
  return { named, count };
}

export function commitMessage(task: string): string {
  const subject = Array.from(task.split("\n")[0] ?? "");
  if (subject.length <= MAX_SUBJECT_LENGTH) return task.replace(/\n+/, "\n\n");
  return `${subject.slice(0, MAX_SUBJECT_LENGTH - 1).join("")}…\n\n${task}`;
}

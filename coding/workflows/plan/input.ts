/** Reads the input of a plan's run, which `cotal do --plan` writes. */
import type { Check } from "../lib/worktrees.ts";
import { TASK_SOURCE } from "./task-source.ts";

export type Input = {
  readonly goal: string;
  /** Unchecked tasks from a file or from issues. If null, the planner writes them. */
  readonly givenTasks: readonly unknown[] | null;
  /** Whether the id of each given task is the number of an issue. */
  readonly tasksAreIssues: boolean;
  /** A task file for the planner to read, or null. */
  readonly document: string | null;
  /** What the CLI found doubtful about the tasks. They are part of the question about the plan. */
  readonly warnings: readonly string[];
  readonly planner: string;
  /** The program that each task runs, and the part of its input that all tasks share. */
  readonly taskSource: string;
  readonly taskInput: object;
  readonly repository: string | null;
  readonly coder: string;
  readonly check: Check;
  readonly allowOldFailures: boolean;
  /** How many tasks work at once. */
  readonly jobs: number;
  readonly pr: boolean;
  /** The option that makes a step use the remote's branch, if the plan opens a pull request. */
  readonly route: { via?: "pr" };
  /** Whether tasks land on an integration branch, about which the user decides once. */
  readonly isIntegrated: boolean;
  readonly commitPrefix: string;
};

type Given = Partial<
  Pick<Input, "tasksAreIssues" | "document" | "warnings" | "planner" | "jobs" | "pr" | "commitPrefix">
> & {
  task?: unknown;
  tasks?: readonly unknown[] | null;
  taskInput?: Partial<Pick<Input, "repository" | "coder" | "check" | "allowOldFailures">>;
  approve?: "each" | "end";
};

export function readInput(): Input {
  const given = (cotal.input ?? {}) as Given;
  const { task: goal, taskInput = {}, pr = false } = given;
  assert(typeof goal === "string" && TASK_SOURCE !== null, "start this workflow with cotal do --plan");
  const { repository = null, coder = "coder", check = "test" } = taskInput;
  return {
    goal,
    givenTasks: given.tasks ?? null,
    tasksAreIssues: given.tasksAreIssues ?? false,
    document: given.document ?? null,
    warnings: given.warnings ?? [],
    planner: given.planner ?? "planner",
    taskSource: TASK_SOURCE,
    taskInput,
    repository,
    coder,
    check,
    allowOldFailures: taskInput.allowOldFailures === true,
    jobs: given.jobs ?? 3,
    pr,
    route: pr ? { via: "pr" } : {},
    isIntegrated: pr || given.approve === "end",
    commitPrefix: given.commitPrefix ?? "",
  };
}

/** What an application adds to the workflow host. Its steps' signatures are in `shared/application/language/steps.ts`. */
import type { z } from "zod";
import type { Usage } from "../../shared/agents/contract/usage.ts";
import type { Metrics } from "../../shared/daemon/process/metrics.ts";
import type { AddedInputs, JournalEntry } from "../../shared/workflows/language/types.ts";
import type { RunEnd, RunRow } from "../../shared/workflows/rows/runs.ts";

/** A step that a manager performs, as the action of the same name. */
export type ManagerStep<Input = never> = {
  readonly schema: z.ZodType;
  readonly argsOf: (input: Input, run: string) => object;
  /** Set if the step changes something: the fields of its input that say what. Migrations and forks warn of such steps. */
  readonly changes?: readonly string[];
  /** Whether a clean-up that has not run yet is assumed to use it. */
  readonly isUsualCleanUp?: boolean;
};

/** What only the host that drove a run to its end knows. */
export type Ending = { readonly output: unknown; readonly entries: readonly JournalEntry[] };

export type RunMetrics = {
  readonly loaded: (row: RunRow) => void;
  /** `readUsage` returns what each of the run's agents has used. */
  readonly ended: (
    row: RunRow,
    end: RunEnd,
    ending: Ending,
    readUsage: () => Promise<readonly Usage[]>,
  ) => Promise<void>;
};

export type WorkflowApplication = {
  readonly steps: { readonly [Kind in keyof AddedInputs]: ManagerStep<AddedInputs[Kind]> };
  /** What lists show of a new run, from its input. */
  readonly describeRun: (input: unknown) => Pick<RunRow, "task" | "subject">;
  /** What follows a checkpoint's prompt, from the step's input. */
  readonly describeQuestion: (input: unknown) => Promise<string>;
  /** May add to a run's end, before it is stored. */
  readonly completeEnd: (row: RunRow, end: RunEnd, entries: readonly JournalEntry[]) => Promise<RunEnd>;
  readonly metrics: (metrics: Metrics) => (space: string) => RunMetrics;
};

export const managerStepsOf = (application: WorkflowApplication | undefined): ReadonlyMap<string, ManagerStep> =>
  new Map(Object.entries<ManagerStep>(application?.steps ?? {}));

/** What `cotal do --plan` gets from the place that its tasks come from. */
import type { PlanTask } from "../../contract/plan.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { oneLine } from "../../../cli/core/output/text.ts";

export type TaskSource = {
  /** Without them, the planner writes the plan. */
  readonly tasks?: readonly PlanTask[] | undefined;
  /** The path of the task file in the repository, by which a later plan finds this one. */
  readonly file?: string | undefined;
  /** The text of a task file that the planner is to read. */
  readonly document?: string | undefined;
  /** Lines that the user must see before approving the plan, wherever they approve it. */
  readonly warnings?: readonly string[] | undefined;
};

/** The question about a plan must fit in a checkpoint, together with the titles of its tasks. */
const MAX_WARNINGS = 10;
const MAX_WARNING_LENGTH = 500;

export function limitWarnings(warnings: readonly string[]): string[] {
  const shown = warnings
    .slice(0, MAX_WARNINGS)
    .map((warning) => keepStart(oneLine(warning), MAX_WARNING_LENGTH, "..."));
  return warnings.length > MAX_WARNINGS ? [...shown, `and ${warnings.length - MAX_WARNINGS} more`] : shown;
}

/** What coding tasks add to the console's server. */
import { taskOf } from "../../contract/task.ts";
import type { RunOutcomes } from "../../../console/server/extension.ts";
import { failedLandings, mayLand, outcomeOf, withoutDeclined } from "./outcome.ts";
import { PLANS } from "./plans.ts";
import { PROGRESS } from "./progress.ts";
import { REVIEW } from "./review.ts";
import { setbackOf } from "./setback.ts";
import { TASKS } from "./tasks.ts";

export const TASK_PROCEDURES = { ...PLANS, ...PROGRESS, ...REVIEW, ...TASKS };

export const TASK_OUTCOMES: RunOutcomes = {
  outcomeOf,
  titleOf: taskOf,
  mayLand,
  failedLandings,
  withoutDeclined,
  setbackOf,
  progress: async (login, runId) => PROGRESS.progress(login, { runId }),
};

/** Registers the application with the console's server. */
import "../../cli/application.ts";
import { TASK_OUTCOMES, TASK_PROCEDURES } from "../../coding/console/server/application.ts";
import { NO_OUTCOMES, type RunOutcomes } from "./extension.ts";

export const ADDED_PROCEDURES = { ...TASK_PROCEDURES };

export const OUTCOMES: RunOutcomes = { ...NO_OUTCOMES, ...TASK_OUTCOMES };

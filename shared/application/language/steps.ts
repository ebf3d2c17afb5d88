/** Registers the application's steps with the workflow language. */
import { CODING_STEPS } from "../../../coding/steps/steps.ts";
import type { AddedSteps } from "../../workflows/language/library/step-table.ts";

export const ADDED_STEPS: AddedSteps | undefined = CODING_STEPS;

/** Registers the application with the workflow host. */
import { CODING } from "../../coding/steps/host/application.ts";
import { type WorkflowApplication, managerStepsOf } from "./extension.ts";

export const APPLICATION: WorkflowApplication | undefined = CODING;

export const MANAGER_STEPS = managerStepsOf(APPLICATION);

/** Registers the application with the workflow host. */
import { CODING } from "../../coding/steps/host/application.ts";
import type { ManagerStep, WorkflowApplication } from "./extension.ts";

export const APPLICATION: WorkflowApplication | undefined = CODING;

export const MANAGER_STEPS: ReadonlyMap<string, ManagerStep> = new Map(
  Object.entries<ManagerStep>(APPLICATION?.steps ?? {}),
);

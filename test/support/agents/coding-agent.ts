/** Gives `cotal do` a coder and a reviewer that follow a plan. See coding-agent.mjs. */
import { join } from "node:path";
import type { Files } from "../changes/repository.ts";

export type Plan = {
  turns?: (Files | string)[];
  reports?: string[];
  messages?: string[];
  reviews?: (string | object)[];
  decisions?: object[][];
  memory?: string;
};

const command = [process.execPath, join(import.meta.dirname, "coding-agent.mjs")];

export const PLANNED_PERSONA: Files = { ".cotal/agents/planned.md": `---\n${JSON.stringify({ command })}\n---\n` };

/** Returns the arguments of `cotal` for a task, in a project that has `PLANNED_PERSONA`. */
export function plannedTask(plan: Plan): string[] {
  return ["do", `Fix the sum\nPLAN ${JSON.stringify(plan)}`, "--coder", "planned", "--reviewer", "planned"];
}

/** The same for `cotal review`. */
export function plannedReview(plan: Plan): string[] {
  return ["review", "--task", `Sort the numbers\nPLAN ${JSON.stringify(plan)}`, "--reviewer", "planned"];
}

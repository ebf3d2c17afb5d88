/** Knows which answers of a task or a plan pass the user's note on to an agent. A denial always does. */
import type { Approval } from "../../../shared/sdk/index.ts";
import { choicesOf, runOf } from "../../../console/web/approvals/approvals.tsx";
import { PLAN_WORKFLOW } from "../../contract/plan.ts";

/** The choices of a task that give its coder another turn. */
const CHOICES_WITH_NOTE = ["retry", "keep the test"];

export const passesNote = (choice: string | undefined): boolean => CHOICES_WITH_NOTE.includes(choice ?? "");

/** For a question that is not about a change. */
export function aboutNote(item: Approval): string | undefined {
  if (runOf(item)?.workflow === PLAN_WORKFLOW) return "The agents get your note only if you choose Send note.";
  if (choicesOf(item)?.includes("accept without a change") === true)
    return "The coder gets your note only if you choose Send note or Retry.";
  return undefined;
}

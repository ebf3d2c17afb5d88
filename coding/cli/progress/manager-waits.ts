/** Says why a run's manager is not working on its steps, such as that it is full or does not answer. */
import { agentsOf } from "../../client/agents.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { oneLine } from "../../../cli/core/output/text.ts";

const MANAGER_STEPS = new Set(["spawn", "turn", "ask", "despawn", "exec", "diff", "land", "call"]);

export async function managerWaitLines(session: Session, run: string, awaited: readonly RunStep[]): Promise<string[]> {
  if (!awaited.some(({ kind }) => MANAGER_STEPS.has(kind))) return [];
  // The caller may lack the capability `spawn`, and a space need not have a manager.
  const progress = await agentsOf(session)
    .progress({ run })
    .catch(() => undefined);
  return (progress?.waits ?? []).flatMap(({ message, next }) => [
    `It waits, because ${oneLine(message)}.`,
    `  next: ${oneLine(next)}`,
  ]);
}

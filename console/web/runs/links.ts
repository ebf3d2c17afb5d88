/** The addresses that lead from a run's steps to agents and back. */
import { pathOf } from "../data/router.ts";

export const stepPath = (runId: string, step: string): string =>
  `${pathOf("runs", runId)}?step=${encodeURIComponent(step)}`;

/** With `step`, the transcript opens at that step's turn. */
export function agentPath(name: string, params: { owner?: string | undefined; run?: string; step?: string }): string {
  const query = new URLSearchParams(Object.entries(params).filter((entry): entry is [string, string] => !!entry[1]));
  return `${pathOf("agents", name)}?${query}`;
}

/** Why an agent that is not paused needs a person. Notifications and metrics use this. */
import type { AgentInfo } from "./manager-shapes.ts";

export const STUCK_REASONS = ["start", "tool-call", "terminal"] as const;
export type StuckReason = (typeof STUCK_REASONS)[number];

/** A single failure may have had a temporary cause. */
const REPEATED_FAILURES = 2;

export function stuckReason({ state, agent, failedStarts = 0, longToolCall }: AgentInfo): StuckReason | undefined {
  if (failedStarts >= REPEATED_FAILURES) return "start";
  if (longToolCall !== undefined) return "tool-call";
  // Other agents wait for an approval, which is reported as such.
  return state === "waiting" && agent === "terminal" ? "terminal" : undefined;
}

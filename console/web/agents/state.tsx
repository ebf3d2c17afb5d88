/** An agent's state, including a pause that waits for the end of a turn. */
import type { VNode } from "preact";
import type { AgentInfo } from "../../../shared/sdk/agents/index.ts";
import { Badge } from "../ui/elements.tsx";
import { capitalise } from "../ui/format.ts";

export const canResume = ({ state, pendingPause }: AgentInfo): boolean =>
  state === "paused" || pendingPause !== undefined;

export function AgentBadges({ agent }: { agent: AgentInfo }): VNode {
  return (
    <>
      <Badge state={agent.state} /> {agent.pendingPause !== undefined && <span class="badge warn">pausing</span>}
    </>
  );
}

/** Returns undefined if the state needs no explanation. */
export function explainState({ ended, pendingPause, detail }: AgentInfo): string | undefined {
  if (ended !== undefined || pendingPause === undefined) return ended?.reason ?? detail;
  return [`${capitalise(pendingPause)}; it finishes its turn first`, detail].filter(Boolean).join("; ");
}

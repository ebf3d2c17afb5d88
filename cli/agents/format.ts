/** Formats managed agents for output. */
import type { AgentInfo } from "../../shared/protocol/api/manager-shapes.ts";
import type { Item } from "../output/output.ts";
import { oneLine, tableWithHeader } from "../output/text.ts";
import { formatAge, withIsoTimestamps } from "../output/time.ts";

const HEADER = ["name", "state", "persona", "agent", "pid", "restarts", "turns", "tokens", "age", "detail"];

export function agentItem(agent: AgentInfo): Item {
  const ended = agent.ended && withIsoTimestamps(agent.ended, "at");
  return { kind: "agent", ...withIsoTimestamps(agent, "spawnedAt"), ended };
}

export function agentTable(agents: readonly AgentInfo[], showOwners: boolean): string[] {
  const rows = agents.map((agent) => [
    showOwners ? `${agent.owner}.${agent.name}` : agent.name,
    agent.state,
    agent.persona,
    oneLine(agent.agent),
    ...[agent.pid, agent.restarts, agent.turns, agent.tokens].map((value) => String(value ?? "-")),
    formatAge(Date.now() - agent.spawnedAt),
    oneLine(agent.detail ?? describeEnd(agent) ?? ""),
  ]);
  return tableWithHeader(HEADER, rows);
}

function describeEnd({ ended, owner }: AgentInfo): string | undefined {
  return ended && `by ${ended.by.replace(`${owner}.`, "")}: ${ended.reason}`;
}

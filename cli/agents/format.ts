/** Formats managed agents for output. */
import { agentLabel, personaLabel } from "../../shared/agents/contract/persona-label.ts";
import type { AgentInfo } from "../../shared/agents/contract/manager-shapes.ts";
import type { Usage } from "../../shared/agents/contract/usage.ts";
import type { RunUsage } from "../../shared/workflows/contract/shapes.ts";
import type { Item, Output } from "../core/output/output.ts";
import { indented, oneLine, tableWithHeader } from "../core/output/text.ts";
import { formatAge, withIsoTimestamps } from "../core/output/time.ts";

const HEADER = ["name", "state", "persona", "agent", "sandbox", "pid", "restarts", "turns", "tokens", "cost", "age"];

export function agentItem(agent: AgentInfo): Item {
  const ended = agent.ended && withIsoTimestamps(agent.ended, "at");
  return { kind: "agent", ...withIsoTimestamps(agent, "spawnedAt"), ended };
}

export function formatCost(cost: AgentInfo["cost"]): string {
  if (cost === undefined) return "unknown";
  return `${cost.amount > 0 && cost.amount < 0.01 ? "<0.01" : cost.amount.toFixed(2)} ${oneLine(cost.currency)}`;
}

export const usageCells = ({ tokens, cost }: Usage): string[] => [String(tokens ?? "unknown"), formatCost(cost)];

/** Returns what each of a run's agents has used, and the total if there are several. */
export function usageTable({ agents, ...total }: RunUsage): string[] {
  const names = agents.map(({ agent }) => agent);
  const rows = agents.map((each) => [oneLine(agentLabel(each.agent, names)), ...usageCells(each)]);
  return tableWithHeader(
    ["agent", "tokens", "cost"],
    rows.length > 1 ? [...rows, ["total", ...usageCells(total)]] : rows,
  );
}

export function agentTable(agents: readonly AgentInfo[], showOwners: boolean): string[] {
  const rows = agents.map((agent) => [
    showOwners ? `${agent.owner}.${agent.name}` : agent.name,
    agent.state,
    personaLabel(agent.persona),
    oneLine(agent.agent),
    agent.sandbox === undefined ? "no" : "yes",
    ...[agent.pid, agent.restarts, agent.turns, agent.tokens].map((value) => String(value ?? "-")),
    formatCost(agent.cost),
    formatAge(Date.now() - agent.spawnedAt),
  ]);
  return tableWithHeader(HEADER, rows);
}

/** Returns the agent's complete `detail`, or how it ended. A table column would push it off the screen. */
export function detailLines(out: Output, agent: AgentInfo, name = agent.name): string[] {
  const pause = agent.pendingPause && `${agent.pendingPause}; it finishes its turn first`;
  const warnings = [pause, agent.detail].filter(Boolean).join("; ");
  const detail = warnings || describeEnd(agent);
  if (detail === undefined) return [];
  return [out.style(warnings === "" ? "dim" : "yellow", `${name}: ${indented(detail, 2)}`)];
}

function describeEnd({ ended, owner }: AgentInfo): string | undefined {
  return ended && `ended by ${ended.by.replace(`${owner}.`, "")}: ${ended.reason}`;
}

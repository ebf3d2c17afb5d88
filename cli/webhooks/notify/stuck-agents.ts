/** Words the notifications about agents that are stuck or were retired. The invariant of `events.ts` applies. */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { stuckReason } from "../../../shared/agents/contract/stuck.ts";
import { formatAge } from "../../core/output/time.ts";
import { type Event, agentKey } from "./events.ts";

/** As long as `cotal doctor` reports a retired agent. */
const RETIRED_FOR_MS = 3_600_000;
/** A command may contain secrets, so a notification names it only by its leading words that are in this list. */
const COMMON_WORDS = new Set(
  [
    "npm npx pnpm yarn bun deno node vite next jest vitest tsc python python3 uv pip pytest flask uvicorn",
    "go cargo make mvn gradle dotnet bundle rails php docker compose kubectl git ssh curl tail sleep",
    "run exec dev start serve server test watch build install up logs",
  ].flatMap((words) => words.split(" ")),
);
const MAX_WORDS = 4;

export const isStuckAgentKey = (key: string): boolean => key.startsWith("stuck-agent/");

export function stuckAgentEvent(agent: AgentInfo, now: number): Event | undefined {
  const { name, owner, run } = agent;
  const problem = problemOf(agent, now);
  if (problem === undefined) return undefined;
  const { reason, text } = problem;
  return {
    type: agent.ended === undefined ? "agent.stuck" : "agent.retired",
    key: `stuck-${agentKey(agent)}/${reason}`,
    at: now,
    summary: `Agent ${name} ${text}.`,
    command: agent.ended === undefined ? "ps" : `logs ${name}`,
    path: `/agents/${name}`,
    data: { agent: name, owner, reason, ...(run !== undefined && { runId: run }) },
  };
}

function problemOf(agent: AgentInfo, now: number): { readonly reason: string; readonly text: string } | undefined {
  const { state, ended, longToolCall } = agent;
  if (ended !== undefined) {
    const isReported = state === "escalated" && now - ended.at < RETIRED_FOR_MS;
    return isReported ? { reason: "crashes", text: "crashed, and will not be restarted" } : undefined;
  }
  const reason = stuckReason(agent);
  if (reason === "start") return { reason, text: "cannot start. It keeps its messages, and is tried again" };
  if (reason === "terminal") return { reason, text: "is waiting for a person at its terminal" };
  if (reason === undefined || longToolCall === undefined) return undefined;
  return { reason, text: `has been running ${nameOfCall(longToolCall.title)} for ${formatAge(longToolCall.ageMs)}` };
}

function nameOfCall(title: string): string {
  const words = title.replace(/^Run /, "").split(/\s+/, MAX_WORDS);
  const firstOther = words.findIndex((word) => !COMMON_WORDS.has(word));
  return (firstOther === -1 ? words : words.slice(0, firstOther)).join(" ") || "one tool call";
}

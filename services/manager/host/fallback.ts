/** Where an agent is in its chain of fallbacks, and which persona is next. */
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { withFallback } from "../../../shared/agents/programs/fallback.ts";
import type { Launch } from "../runner/control/protocol.ts";
import type { AgentRecord, Fallback } from "./agent-files.ts";

/** How long a persona is passed over after its quota has ended or it could not start, so that a cycle does not spin. */
const REST_MS = 15 * 60_000;

/** The name of the fallback that the agent runs, if it is not its own persona. */
export const fallbackName = ({ fallback }: AgentRecord): string | undefined =>
  fallback?.fallbacks[fallback.current - 1]?.name;

export const nameAt = ({ fallback, persona }: AgentRecord, position: number): string =>
  fallback?.fallbacks[position - 1]?.name ?? persona.name;

export function currentPersona({ persona, fallback, goal }: AgentRecord): Persona {
  const current = fallback?.fallbacks[fallback.current - 1];
  const own = goal.args.run === undefined ? persona : asAgentOfRun(persona);
  return current === undefined ? own : withFallback(own, current.persona);
}

/** Only its run uses it, so it has one conversation. With a role it also gets callers, which its runner keeps apart. */
function asAgentOfRun(persona: Persona): Persona {
  const isShared = persona.conversations === undefined && persona.role === undefined && persona.agent !== "a2a";
  return isShared ? { ...persona, conversations: "shared" } : persona;
}

/** The positions that can follow the current one, in order, and when each may be tried. */
function successors({ fallbacks, current, returnsTo = current, leftAt }: Fallback): { position: number; at: number }[] {
  const all = Array.from({ length: fallbacks.length + 1 }, (_, position) => ({
    position,
    at: (leftAt[position] ?? -REST_MS) + REST_MS,
  }));
  return [...all.slice(current + 1), ...all.slice(returnsTo, current)];
}

export const nextPosition = (fallback: Fallback): number | undefined =>
  successors(fallback).find(({ at }) => at <= Date.now())?.position;

export const leave = (fallback: Fallback): Fallback => ({
  ...fallback,
  leftAt: { ...fallback.leftAt, [fallback.current]: Date.now() },
});

export function fallbackLaunch(record: AgentRecord): Launch["fallback"] {
  const { fallback } = record;
  if (fallback === undefined) return undefined;
  const times = successors(fallback).map(({ at }) => at);
  return {
    switches: fallback.switches,
    name: nameAt(record, fallback.current),
    nextAt: times.length === 0 ? undefined : Math.min(...times),
    // One approval covers the whole chain.
    needsApproval: record.persona.fallback === undefined && fallback.current === 0,
  };
}

/** The state for a fresh start, which returns the agent to its own persona. */
export function withoutSwitches(fallback: Fallback | undefined): Fallback | undefined {
  return fallback && { ...fallback, current: 0, from: undefined, isUntried: undefined, failure: undefined, leftAt: {} };
}

export function fallbackNotes(record: AgentRecord): (string | undefined)[] {
  const { problems = [], failure, from } = record.fallback ?? {};
  const name = fallbackName(record);
  const whose = from === undefined ? "its quota" : `the quota of ${nameAt(record, from)}`;
  return [name && `it continues with its fallback ${name}, because ${whose} ended`, failure, ...problems];
}

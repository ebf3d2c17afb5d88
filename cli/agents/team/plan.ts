/**
 * Compares a team file with the running agents, so that `cotal team up` applies only the difference.
 *
 * Invariant: a plan depends on nothing but those two, so an interrupted `team up` is finished by the next one.
 */
import { realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { type Persona, defaultAgentName } from "../../../shared/agents/files/persona.ts";
import { DEFAULT_DRAIN_MS, type TeamRole } from "../../../shared/agents/files/team-roles.ts";
import { personaVersion } from "../../../shared/agents/client/agents.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

export type TeamChange = {
  /** `replace` gives a running agent a new persona. `drain` is a `stop` that first lets the agent finish its requests. */
  readonly action: "start" | "replace" | "keep" | "stop" | "drain";
  readonly name: string;
  readonly persona: string;
  /** The persona file to install. Absent if the team no longer has the persona. */
  readonly text?: string | undefined;
  /** Absent for `start`. */
  readonly running?: AgentInfo | undefined;
  /** Present for an agent whose number the section `roles` sets, or used to set. */
  readonly role?: TeamRole | undefined;
};

export type WantedAgents = {
  /** The label for new agents, and then any that the team's agents may have from before. */
  readonly labels: readonly [string, ...string[]];
  readonly personas: readonly Persona[];
  readonly roles: ReadonlyMap<string, TeamRole>;
  /** Names that a new holder must not get, other than those of running agents. */
  readonly usedNames: readonly string[];
};

const MAX_LABEL_LENGTH = 256;
const FORMER_ROLE: TeamRole = { holders: 0, drainMs: DEFAULT_DRAIN_MS };

export const isStart = ({ action }: TeamChange): boolean => action === "start" || action === "replace";

const parsedPersonas = new WeakMap<TeamChange, Persona>();

/** The persona of a start, as the manager will read it. */
export const personaOf = (change: TeamChange): Persona =>
  parsedPersonas.getOrInsertComputed(change, ({ persona, text = "" }) => parsePersona(text, `${persona}.md`).persona);

export const nameLabel = (name: string): string => `team ${name}`;

/** A team without a name is labelled with the path of its file, which need not exist any more. */
export function teamLabels(file: string, name: string | undefined): WantedAgents["labels"] {
  const path = join(realpathSync(dirname(file)), basename(file)).slice(-MAX_LABEL_LENGTH);
  return name === undefined ? [path] : [nameLabel(name), path];
}

/** Throws `already-exists` if an agent outside the team has one of the names. */
export function planTeam(wanted: WantedAgents, agents: readonly AgentInfo[]): TeamChange[] {
  const { labels, personas, roles } = wanted;
  const own = agents.filter(({ team }) => team !== undefined && labels.includes(team));
  const usedNames = new Set([
    ...wanted.usedNames,
    ...agents.map(({ name }) => name),
    ...personas.map(({ name }) => defaultAgentName(name)),
  ]);
  const planned = personas.flatMap((persona) => {
    const role = roles.get(persona.name);
    return role === undefined ? planAgent(persona, own, agents) : planHolders(persona, role, own, usedNames);
  });
  const surplus = own
    .filter((agent) => !planned.some(({ running }) => running === agent))
    .map((running): TeamChange => {
      const { name, persona } = running;
      const kept = personas.find((each) => each.name === persona);
      const change = { name, persona, running, text: kept && formatPersona(kept) };
      const wasHolder = name !== defaultAgentName(persona);
      return wasHolder ? { ...change, action: "drain", role: FORMER_ROLE } : { ...change, action: "stop" };
    });
  return [...surplus, ...planned];
}

const isCurrent = (agent: AgentInfo, text: string): boolean =>
  agent.state !== "stopping" && agent.personaVersion === personaVersion(text);

/** Whether the change ends an agent because its persona has changed. */
export const endsOldVersion = ({ action, running, text }: TeamChange): boolean =>
  action === "drain" && text !== undefined && running?.personaVersion !== personaVersion(text);

function planAgent(persona: Persona, own: readonly AgentInfo[], all: readonly AgentInfo[]): TeamChange {
  const name = defaultAgentName(persona.name);
  const text = formatPersona(persona);
  const running = all.find((agent) => agent.name === name);
  if (running === undefined) return { action: "start", name, persona: persona.name, text };
  if (!own.includes(running)) {
    throw notExecuted(
      ErrorCode.AlreadyExists,
      `an agent named ${name} is already running ${running.team === undefined ? "outside this team" : `in ${running.team}`}`,
      `rename it in the team file, or run cotal despawn ${name}`,
    );
  }
  return { action: isCurrent(running, text) ? "keep" : "replace", name, persona: persona.name, text, running };
}

export const isServing = ({ state }: AgentInfo): boolean => ["idle", "working", "waiting"].includes(state);

/** Of too many holders, it keeps those that work, and then the oldest, which have the most conversations. */
function planHolders(persona: Persona, role: TeamRole, own: readonly AgentInfo[], used: Set<string>): TeamChange[] {
  const text = formatPersona(persona);
  const common = { persona: persona.name, text, role };
  const holders = own.filter((agent) => agent.persona === persona.name);
  const kept = holders
    .filter((agent) => isCurrent(agent, text))
    .toSorted((a, b) => Number(isServing(b)) - Number(isServing(a)) || a.spawnedAt - b.spawnedAt)
    .slice(0, role.holders);
  const existing = holders.map((running): TeamChange => ({
    ...common,
    action: kept.includes(running) ? "keep" : "drain",
    name: running.name,
    running,
  }));
  const added = Array.from({ length: role.holders - kept.length }, (): TeamChange => {
    const name = nextHolderName(defaultAgentName(persona.name), used);
    used.add(name);
    return { ...common, action: "start", name };
  });
  return [...existing, ...added];
}

/** Numbers count up, so that a name in a log means one agent. */
function nextHolderName(base: string, used: ReadonlySet<string>): string {
  const prefix = `${base}_`;
  const suffixes = [...used].filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  const numbers = suffixes.filter((suffix) => /^\d{1,6}$/.test(suffix)).map(Number);
  return `${prefix}${Math.max(0, ...numbers) + 1}`;
}

/** Compares a team file with the running agents, so that `cotal team up` applies only the difference. */
import { realpathSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { formatPersona } from "../../shared/agents/files/persona-file.ts";
import { type Persona, defaultAgentName } from "../../shared/agents/files/persona.ts";
import { personaVersion } from "../../shared/agents/client/agents.ts";
import type { AgentInfo } from "../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";

export type TeamChange = {
  readonly action: "start" | "replace" | "keep" | "stop";
  readonly name: string;
  readonly persona: string;
  /** The persona file to install. Absent for `stop`. */
  readonly text?: string;
  /** Absent for `start`. */
  readonly running?: AgentInfo | undefined;
};

const MAX_LABEL_LENGTH = 256;

export const isStart = ({ action }: TeamChange): boolean => action === "start" || action === "replace";

/** A team's agents are labelled with the path of its file, which need not exist any more. */
export function teamLabel(file: string): string {
  return join(realpathSync(dirname(file)), basename(file)).slice(-MAX_LABEL_LENGTH);
}

/** Resolves the persona's working directory against the team file's folder, not against the manager's workspace. */
export function inTeamFolder(persona: Persona, file: string): Persona {
  return { ...persona, cwd: resolve(realpathSync(dirname(file)), persona.cwd ?? ".") };
}

/** `team` is the team's label. Throws `already-exists` if an agent outside the team has one of the names. */
export function planTeam(team: string, personas: readonly Persona[], agents: readonly AgentInfo[]): TeamChange[] {
  const wanted = personas.map((persona): TeamChange => {
    const name = defaultAgentName(persona.name);
    const text = formatPersona(persona);
    const running = agents.find((agent) => agent.name === name);
    if (running !== undefined && running.team !== team) {
      throw notExecuted(
        ErrorCode.AlreadyExists,
        `an agent named ${name} is already running ${running.team === undefined ? "outside this team" : `in ${running.team}`}`,
        `rename it in the team file, or run cotal despawn ${name}`,
      );
    }
    return { action: chooseAction(running, text), name, persona: persona.name, text, running };
  });
  const surplus = agents
    .filter((agent) => agent.team === team && !wanted.some(({ name }) => name === agent.name))
    .map((running): TeamChange => ({ action: "stop", name: running.name, persona: running.persona, running }));
  return [...surplus, ...wanted];
}

function chooseAction(running: AgentInfo | undefined, text: string): TeamChange["action"] {
  if (running === undefined) return "start";
  return running.state !== "stopping" && running.personaVersion === personaVersion(text) ? "keep" : "replace";
}

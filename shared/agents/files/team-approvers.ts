/** Connects the `approvers` of a team's personas with the team's actors. */
import { AGENT_OWNER } from "../../checkpoints/contract/approvers.ts";
import { CapabilityName } from "../../endpoints/contract/wire/capabilities.ts";
import { type Persona, defaultAgentName } from "./persona.ts";
import { type TeamActor, withCapability } from "./team-application.ts";
import type { YamlFile } from "./yaml-file.ts";

export const approverEntryOf = (actor: string): string => `${AGENT_OWNER}.${actor}`;

/**
 * Writes each approver that is one of the actors in full, so that no person of that name takes its place, and gives it
 * the capability that it needs. Throws `bad-request` for one that could never approve.
 */
export function connectApprovers(
  yaml: YamlFile,
  personas: readonly Persona[],
  actors: readonly TeamActor[],
): { personas: Persona[]; actors: TeamActor[] } {
  const inFull = (entry: string, { name }: Persona): string => {
    const isNamed = (actor: string): boolean =>
      entry !== AGENT_OWNER && [actor, approverEntryOf(actor)].includes(entry);
    const path = ["agents", name];
    if (personas.some((agent) => isNamed(agent.name) || isNamed(defaultAgentName(agent.name))))
      throw yaml.error(path, `its approver ${entry} is an agent`, "name an actor, or a person as NAME.cli");
    const actor = actors.find((each) => isNamed(each.name));
    if (actor?.kind === "caller") {
      const problem = `its approver ${entry} is a caller, whose token works only for its publications`;
      throw yaml.error(path, problem, "name another actor, or a person");
    }
    return actor === undefined ? entry : approverEntryOf(actor.name);
  };
  const connected = personas.map((persona) =>
    persona.approvers === undefined
      ? persona
      : { ...persona, approvers: persona.approvers.map((entry) => inFull(entry, persona)) },
  );
  const entries = new Set(connected.flatMap(({ approvers = [] }) => approvers));
  return {
    personas: connected,
    actors: actors.map((actor) =>
      entries.has(approverEntryOf(actor.name)) ? withCapability(actor, CapabilityName.ApproveNamed) : actor,
    ),
  };
}

/**
 * An agent's actor normally has the agent's name. An actor's name cannot be used again while a broker is missing (§13.1),
 * so the replacement of a lost agent then signs in as a substitute actor, and keeps its name for everything else.
 */
import { PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";

type Agent = { readonly name: string; readonly agentId: string };

const SUBSTITUTE = /^(\w+)__[0-9a-f]{8}$/;

/** Follows from the agent's name row, so that any daemon can find it. `undefined` if the name is too long for a suffix. */
export function substituteActor({ name, agentId }: Agent): string | undefined {
  const actor = `${name}__${agentId.slice(0, 8)}`;
  return PRINCIPAL_TOKEN.test(actor) ? actor : undefined;
}

/** The actors that an agent may have. */
export function possibleActors(agent: Agent): string[] {
  const substitute = substituteActor(agent);
  return substitute === undefined ? [agent.name] : [agent.name, substitute];
}

/** The names that an actor's agent may have. Anyone can choose a name with such a suffix, so it proves nothing. */
export function possibleNames(actor: string): string[] {
  const name = SUBSTITUTE.exec(actor)?.[1];
  return name === undefined ? [actor] : [actor, name];
}

/** Takes an agent's record or description. */
export const actorOf = (agent: { readonly name: string; readonly actor?: string | undefined }): string =>
  agent.actor ?? agent.name;

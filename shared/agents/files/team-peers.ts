/** Compares the `peers` of a team's personas with the team's other members. */
import { defaultAgentName } from "../../core/contract/agent-names.ts";
import { type Peer, peersOf } from "./peers.ts";
import type { Persona } from "./persona.ts";
import { type YamlFile, similarName } from "./yaml-file.ts";

type Member = { readonly name: string; readonly role?: string | undefined };

const isPeer = ({ kind, name }: Peer, member: Member): boolean =>
  kind === "role" ? member.role === name : defaultAgentName(member.name) === defaultAgentName(name);

/** Gives each peer that the persona does not describe the `description` of that peer's own persona. */
export function describePeers(persona: Persona, team: readonly Persona[]): Persona {
  if (persona.peers === undefined) return persona;
  const entries = peersOf(persona).map((peer): [string, string] => {
    const own = team.find((member) => isPeer(peer, member) && member.description !== undefined)?.description;
    return [peer.kind === "role" ? peer.name : `@${peer.name}`, peer.description || (own ?? "")];
  });
  return { ...persona, peers: Object.fromEntries(entries) };
}

/** These are only warnings, because another file or program can provide a peer. `named` are the members that keep their names. */
export function warnOfPeers(
  yaml: YamlFile,
  personas: readonly Persona[],
  actors: readonly Member[],
  named: readonly Member[],
): void {
  const members = [...personas, ...actors];
  for (const persona of personas) {
    const warn = (problem: string): void => void yaml.warnings.push(yaml.describe(["agents", persona.name], problem));
    for (const peer of peersOf(persona)) {
      const exists = (peer.kind === "role" ? members : named).some((member) => isPeer(peer, member));
      if (!exists) warn(`its peer ${peer.name} is no ${peer.kind} of this file; ${adviceFor(peer, members, named)}`);
    }
  }
}

function adviceFor({ name }: Peer, members: readonly Member[], named: readonly Member[]): string {
  const roles = members.flatMap(({ role }) => role ?? []);
  const role = roles.find((each) => each.toLowerCase() === name.toLowerCase()) ?? similarName(name, roles);
  if (role !== undefined) return `did you mean the role ${role}?`;
  if (named.some((member) => member.name === name)) return `write "@${name}" for the agent of that name`;
  return "its questions wait unless something else provides it";
}

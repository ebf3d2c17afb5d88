/** Warns of a team's approvers who could not answer. The team never changes the grant of an actor outside it. */
import { existsSync } from "node:fs";
import { type Persona, defaultAgentName } from "../../../shared/agents/files/persona.ts";
import type { TeamActor } from "../../../shared/agents/files/team-application.ts";
import { approverEntryOf } from "../../../shared/agents/files/team-approvers.ts";
import { AGENT_OWNER, namesActor } from "../../../shared/checkpoints/contract/approvers.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { CapabilityName, approvingCapability } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { listPeople, namesOf } from "../../../shared/messaging/client/presence/people.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { listActiveActors } from "../../identity/list-actors.ts";
import { printLaunchFindings } from "../launch-findings.ts";
import type { TeamContext } from "./checks.ts";

/** Only the operator can read grants, so anyone else gets no warning. */
export async function warnOfApprovers(
  { target, session, out }: TeamContext,
  personas: readonly Persona[],
  teamActors: readonly TeamActor[],
): Promise<void> {
  const settled = new Set([AGENT_OWNER, ...teamActors.map(({ name }) => approverEntryOf(name))]);
  const others = personas.flatMap(({ name, approvers = [] }) =>
    approvers.filter((entry) => !settled.has(entry)).map((entry) => ({ agent: defaultAgentName(name), entry })),
  );
  if (others.length === 0 || !existsSync(trustPaths(target.state).operatorCreds(target.space))) return;
  const [actors, names] = await Promise.all([
    withClient(target, operatorCredentials(target), (client) => listActiveActors(client)),
    listPeople(session).then(namesOf),
  ]);
  const warn = (message: string, next: string): void =>
    printLaunchFindings(out, [{ level: "warning", about: "launch", message, next }]);
  const { owner } = session.me.principal;
  for (const { agent, entry } of others) {
    const found = actors.find((actor) => namesActor(entry, owner, { ...actor, person: names[actor.owner] }));
    if (found === undefined) {
      const next = "have that person sign in, or list it in the section actors; see cotal who --people";
      warn(`${agent}: its approver ${entry} is not in this space`, next);
    } else if (approvingCapability(found.capabilities) === undefined) {
      const address = dotForm({ owner: names[found.owner] ?? found.owner, actor: found.actor });
      const next = `run cotal actor grant ${address} --add --capability ${CapabilityName.ApproveNamed}`;
      warn(`${agent}: its approver ${entry} may not answer approvals`, next);
    }
  }
}

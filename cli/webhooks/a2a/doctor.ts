/** Finds publications whose agent, role or callers do not exist, or whose callers lack a capability or share a conversation. */
import { eachPage } from "../../../shared/core/async/each-page.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { ActorListAnswer, type PublicActor } from "../../../shared/identity/contract/shapes.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { type CommandClient, operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import { type Publication, readPublications } from "./publications.ts";
import { type Problem, agentsWithSeveralCallers, sharedConversationProblems } from "./shared-conversations.ts";

export const PUBLICATIONS_CHECK = "publications";

/** By `owner.actor`. */
type Actors = ReadonlyMap<string, PublicActor>;

/** Needs the operator's credential. Checks the publication `only`, or all. Returns `undefined` if nothing is published. */
export async function publicationFindings(target: Target, only?: string): Promise<Finding[] | undefined> {
  const publications = readPublications(target);
  if (publications.length === 0) return undefined;
  const isChecked = (name: string): boolean => only === undefined || name === only;
  const problems = await withClient(target, operatorCredentials(target), async (client) => {
    const actors = await activeActors(client);
    const exposures = agentsWithSeveralCallers([...actors.values()], publications).filter(({ names }) =>
      names.some(isChecked),
    );
    return [
      ...publications
        .filter(({ name }) => isChecked(name))
        .flatMap((publication) => actorProblems(publication, actors)),
      ...(await sharedConversationProblems(target, client, exposures)),
    ];
  });
  return problems.map((problem): Finding => ({ check: PUBLICATIONS_CHECK, level: "warning", ...problem }));
}

async function activeActors({ askAuth }: CommandClient): Promise<Actors> {
  const active = new Map<string, PublicActor>();
  for await (const { actors } of eachPage((at) => askAuth("actor-list", { ...at }, ActorListAnswer))) {
    for (const actor of actors) if (actor.state === "active") active.set(dotForm(actor), actor);
  }
  return active;
}

function actorProblems({ name, to, callers }: Publication, actors: Actors): Problem[] {
  return [recipientProblem(to, actors), ...callers.map((caller) => callerProblem(to, caller, actors))]
    .filter((problem) => problem !== undefined)
    .map(({ message, next }) => ({ message: `${name}: ${message}`, next }));
}

function recipientProblem(to: Publication["to"], actors: Actors): Problem | undefined {
  const next = "start such an agent, or publish again with a name from cotal who";
  if ("agent" in to && !actors.has(to.agent)) return { message: `there is no agent ${to.agent}, so calls fail`, next };
  if ("role" in to && ![...actors.values()].some(({ role }) => role === to.role))
    return { message: `nobody has the role ${to.role}, so tasks wait`, next };
  return undefined;
}

function callerProblem(to: Publication["to"], caller: string, actors: Actors): Problem | undefined {
  const actor = actors.get(caller);
  const next = "give it a secret with cotal actor secret, or publish again without it";
  if (actor === undefined) return { message: `the caller ${caller} does not exist, or is revoked`, next };
  if ((actor.secretExpiresAt ?? Infinity) <= Date.now())
    return { message: `the secret of the caller ${caller} has expired`, next };
  if (!("start" in to)) return undefined;
  const needed = to.checkpoints.length > 0 ? [CapabilityName.Run, CapabilityName.Approve] : [CapabilityName.Run];
  const missing = needed.filter((capability) => !actor.capabilities.includes(capability));
  if (missing.length === 0) return undefined;
  return {
    message: `the caller ${caller} needs --capability ${missing.join(",")} for this workflow`,
    next: "add that to its permissions with cotal actor grant",
  };
}

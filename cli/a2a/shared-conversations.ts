/** Finds published agents whose one conversation several callers can reach, so that an answer can reveal another's text. */
import { StatusAnswer } from "../../shared/agents/contract/manager-shapes.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import type { PublicActor } from "../../shared/identity/contract/shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import { withDaemon } from "../spaces/doctor/silent-daemons.ts";
import type { Publication } from "../../shared/a2a/contract/publications.ts";

export type Problem = { readonly message: string; readonly next: string };

/** A managed agent, the publications that lead to it, and all their callers. */
export type Exposure = { readonly agent: PublicActor; readonly names: string[]; readonly callers: string[] };

export function agentsWithSeveralCallers(
  actors: readonly PublicActor[],
  publications: readonly Publication[],
): Exposure[] {
  return actors.flatMap((agent) => {
    const leading = publications.filter(
      ({ to }) => ("agent" in to && to.agent === dotForm(agent)) || ("role" in to && to.role === agent.role),
    );
    const callers = [...new Set(leading.flatMap((publication) => publication.callers))];
    if (agent.kind !== "managed" || callers.length < 2) return [];
    return { agent, names: leading.map(({ name }) => name).toSorted(), callers };
  });
}

/** `client` must be the operator's. */
export async function sharedConversationProblems(
  target: Target,
  client: CommandClient,
  exposures: readonly Exposure[],
): Promise<Problem[]> {
  if (exposures.length === 0) return [];
  let sharing: ReadonlySet<string>;
  try {
    sharing = await readSharingByDefault(target, client);
  } catch (thrown) {
    const { message, next = "run cotal doctor" } = toCotalError(thrown);
    return [{ message: `cannot check whether callers share an agent's conversation: ${message}`, next }];
  }
  return exposures
    .filter(({ agent }) => sharing.has(agent.lifecycleUid))
    .map(({ agent, names, callers }) => ({
      message: `${names.join(", ")}: ${callers.length} callers share the one conversation of ${dotForm(agent)}, so an answer can reveal another's text`,
      next: "set conversations in its persona to per-thread, or to shared to accept that, and spawn it again",
    }));
}

async function readSharingByDefault(target: Target, client: CommandClient): Promise<ReadonlySet<string>> {
  const reply = await withDaemon(target, client, "manager", () =>
    client.endpoints.call(EndpointName.Manager, "status", {}),
  );
  const managers = reply === undefined ? [] : StatusAnswer.parse(reply.data).managers;
  return new Set(managers.flatMap(({ sharingByDefault = [] }) => sharingByDefault));
}

/** Reads actors' grants with the operator's credential. */
import { eachPage } from "../../shared/core/async/each-page.ts";
import { ActorListAnswer, type PublicActor } from "../../shared/identity/contract/shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";

/** Includes revoked actors. Without `owner`, it lists those of every owner. */
export async function listActors(client: Pick<CommandClient, "askAuth">, owner?: string): Promise<PublicActor[]> {
  const actors: PublicActor[] = [];
  for await (const page of eachPage((at) => client.askAuth("actor-list", { owner, ...at }, ActorListAnswer)))
    actors.push(...page.actors);
  return actors;
}

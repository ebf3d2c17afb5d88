/** Reads actors' grants with the operator's credential. */
import { eachPage } from "../../shared/core/async/each-page.ts";
import { ActorListAnswer, type PublicActor } from "../../shared/identity/contract/shapes.ts";
import type { CommandClient } from "../core/connection/operator.ts";

type Client = Pick<CommandClient, "askAuth">;

/** Includes revoked actors, of which each finished run leaves one. Without `owner`, it lists those of every owner. */
export const listActors = (client: Client, owner?: string): Promise<PublicActor[]> => readPages(client, { owner });

/** Its cost does not grow with the number of revoked actors. */
export const listActiveActors = (client: Client, owner?: string): Promise<PublicActor[]> =>
  readPages(client, { owner, onlyActive: true });

async function readPages({ askAuth }: Client, query: object): Promise<PublicActor[]> {
  const actors: PublicActor[] = [];
  for await (const page of eachPage((at) => askAuth("actor-list", { ...query, ...at }, ActorListAnswer)))
    actors.push(...page.actors);
  return actors;
}

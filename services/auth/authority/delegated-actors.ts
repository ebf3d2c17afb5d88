/**
 * Finds an owner's delegated actors: the active ones that are managed agents or have a parent. Each owner has an index,
 * because reading all of an owner's rows each time would make every revocation slower than the one before.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { upToEntries } from "../../../shared/core/cache-limit.ts";
import { type ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { type ActorIndex, createActorIndex } from "./actor-index.ts";

export type DelegatedActors = (owner: string) => Promise<ActorRow[]>;

const MAX_OWNERS = 10_000;

export const isDelegatedActor = ({ state, kind, parent }: ActorRow): boolean =>
  state === "active" && (kind === "managed" || parent !== undefined);

export function createDelegatedActors(store: NatsConnection, space: string): DelegatedActors {
  const indexes = new LRUCache<string, ActorIndex>(upToEntries(MAX_OWNERS));
  return async (owner) => {
    const index = indexes.get(owner) ?? createActorIndex(store, space, actorKey.actorsOf(owner), isDelegatedActor);
    indexes.set(owner, index);
    return (await index.read()).map(({ value }) => value);
  };
}

/** Reads from an agent's presence whether it can be working. It never decides what an agent may do. */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { currentReadLists } from "../../../shared/identity/server/read-lists.ts";
import { type RosterEntry, readPresence } from "../../../shared/messaging/contract/presence.ts";
import type { RequestContext } from "./context.ts";

type Space = Pick<RequestContext, "space" | "store">;

/** An agent that waits for a person in one turn still takes other requests afterwards. */
const WAITS_FOR_PERSON: readonly (string | undefined)[] = ["approval", "input"];

/** Returns undefined if the agent is offline. The broker removes an old record, so the agent's clock does not matter. */
export async function presenceOf(context: Space, address: string): Promise<RosterEntry | undefined> {
  const row = await bucketOf(context, "presence").get(address);
  const record = row && readPresence(address, row.value, Date.now(), Infinity);
  return record?.ok === true && record.entry.live ? record.entry : undefined;
}

export const isOnline = async (context: RequestContext, address: string): Promise<boolean> =>
  (await presenceOf(context, address)) !== undefined;

/** Whether the agent is online, and not paused. */
export async function isAvailable(context: RequestContext, address: string): Promise<boolean> {
  const presence = await presenceOf(context, address);
  return (
    presence !== undefined && (presence.status !== "waiting" || WAITS_FOR_PERSON.includes(presence.condition?.code))
  );
}

export async function holdersOf({ store, space }: Space, role: string): Promise<string[]> {
  const lists = await currentReadLists(store, space);
  return lists.filter(({ row }) => row.role === role).map(({ key }) => key.slice(0, key.lastIndexOf(".")));
}

export async function hasOnlineHolder(space: Space, role: string): Promise<boolean> {
  for (const address of await holdersOf(space, role)) if ((await presenceOf(space, address)) !== undefined) return true;
  return false;
}

/** Tells a model that has misspelt a role which roles there are. Otherwise its request would wait until the deadline. */
import type { Session } from "../sdk/session/types.ts";
import { clip } from "./format.ts";

const MAX_LIST_LENGTH = 1000;

export async function describeMissingRole(session: Pick<Session, "roster">, role: string): Promise<string> {
  // The request has been sent, so a failure here must not hide its id.
  const online = (await session.roster().catch(() => [])).filter(({ live }) => live);
  const roles = [...new Set(online.flatMap((peer) => peer.role ?? []))].toSorted();
  return [
    `No actor has the role ${role}, so this request waits until one does.`,
    ...(roles.length === 0 ? [] : [`The roles that are online: ${clip(roles.join(", "), MAX_LIST_LENGTH)}.`]),
    ...(online.some(({ name }) => name === role) ? [`${role} is the name of an agent.`] : []),
  ].join(" ");
}

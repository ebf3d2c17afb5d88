/** Finds a request's message in its stream. */
import { type StreamPosition, entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm, principal } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { RequestTarget } from "../../../shared/requests/contract/requests.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestContext } from "./context.ts";

export function positionOf(
  { space }: RequestContext,
  { sender, after }: RequestRow,
  route: RequestTarget,
): StreamPosition {
  const [names, subjects] = [spaceNames(space), spaceSubjects(space)];
  if ("role" in route) return { stream: names.task, filter: subjects.svc(route.role, sender), after: after.task };
  const [owner = "", actor = ""] = route.agent.split(".");
  return { stream: names.dm, filter: subjects.inst(principal(owner, actor), sender), after: after.dm };
}

/** The id by which the broker detects a duplicate. A request that has moved is not a duplicate of its earlier message. */
export const storedIdOf = ({ messageId, moves }: RequestRow): string =>
  moves === undefined ? messageId : `${messageId}.${moves}`;

/** Whether the request is in its role's queue, or about to be. A message stays there until a holder acknowledges it. */
export async function isInRoleQueue(context: RequestContext, request: RequestRow): Promise<boolean> {
  const { route, unsent } = request;
  if (route === undefined || "agent" in route) return false;
  if (unsent !== undefined) return true;
  return (await findMessage(context, positionOf(context, request, route), storedIdOf(request))) !== undefined;
}

/** Returns the holder that has last taken the request from its role's queue, if that is still known. */
export async function takerOf(context: RequestContext, request: RequestRow): Promise<string | undefined> {
  const { route, sender, seq, messageId } = request;
  if (route === undefined || "agent" in route || seq === undefined) return undefined;
  const take = await context.takeStatus?.(dotForm(sender), { seq, id: messageId });
  return take?.state === "taken" ? take.taker.id : undefined;
}

/** Returns the message's sequence. */
export async function findMessage(
  { store }: RequestContext,
  position: StreamPosition,
  id: string,
): Promise<number | undefined> {
  for await (const { seq, headers } of entriesAfter(store, position)) if (headers?.get(Header.MsgId) === id) return seq;
  return undefined;
}

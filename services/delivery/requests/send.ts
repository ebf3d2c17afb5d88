/**
 * Sends a request's message in its sender's name.
 *
 * The route is stored first, then the message, then the fact that it was sent. Whoever finds a route without that fact
 * searches for the message before sending it, because the broker detects a duplicate for only two minutes.
 */
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm, principal } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import type { Part } from "../../../shared/messaging/contract/parts.ts";
import { REQUEST_PART, type RequestPart, type RequestTarget } from "../../../shared/messaging/contract/requests.ts";
import type { RequestRow, ThreadRow } from "../../../shared/messaging/server/request-rows.ts";
import { type RequestContext, changeRequest, holdsRole } from "./context.ts";
import { endRequest, removeFromRoleQueue } from "./settle.ts";

type Position = { readonly stream: string; readonly filter: string; readonly after: number };

/** Does nothing if the message has been sent. */
export async function sendRequest(
  context: RequestContext,
  request: RequestRow,
  thread?: ThreadRow,
): Promise<RequestRow> {
  if (request.unsent === undefined) return request;
  if (!(await senderExists(context, request))) {
    return endRequest(context, request, { state: "cancelled", at: Date.now(), reason: "its sender was retired" });
  }
  const chosen = { route: await chooseRoute(context, request, thread), previousAgent: thread?.agent };
  const routed = await changeRequest(context, request, ({ route }) => (route === undefined ? chosen : undefined));
  const { route, unsent, messageId } = routed.row;
  if (route === undefined || unsent === undefined) return routed.row;

  const position = positionOf(context, routed.row, route);
  let seq = routed.isChanged ? undefined : await findMessage(context, position, messageId);
  if (seq === undefined) {
    const payload = encodeJson(messageOf(context, routed.row, route, unsent, thread?.conversation));
    const writer = createWriter({ nc: await context.front() });
    ({ seq } = await writer.append(position.stream, position.filter, payload, { msgId: messageId }));
  }
  const { row } = await changeRequest(context, request, () => ({ unsent: undefined, seq }));
  if (row.end?.state === "cancelled") await removeFromRoleQueue(context, { ...row, seq });
  return row;
}

/** A request can wait in its thread until after its sender has been revoked. */
async function senderExists(context: RequestContext, { sender }: RequestRow): Promise<boolean> {
  if (context.isOpen) return true;
  return (await bucketOf(context, "acl").read(ledgerKey.acl(sender, sender.uid), AclRow)) !== undefined;
}

/** A follow-up to a role goes directly to the holder that has the conversation. */
async function chooseRoute(context: RequestContext, { to }: RequestRow, thread?: ThreadRow): Promise<RequestTarget> {
  if ("agent" in to || thread?.agent === undefined || thread.isAgentAbsent === true) return to;
  return (await holdsRole(context, thread.agent, to.role)) ? { agent: thread.agent } : to;
}

function positionOf({ space }: RequestContext, { sender, after }: RequestRow, route: RequestTarget): Position {
  const [names, subjects] = [spaceNames(space), spaceSubjects(space)];
  if ("role" in route) return { stream: names.task, filter: subjects.svc(route.role, sender), after: after.task };
  const [owner = "", actor = ""] = route.agent.split(".");
  return { stream: names.dm, filter: subjects.inst(principal(owner, actor), sender), after: after.dm };
}

async function findMessage({ store }: RequestContext, position: Position, id: string): Promise<number | undefined> {
  for await (const { seq, headers } of entriesAfter(store, position)) if (headers?.get(Header.MsgId) === id) return seq;
  return undefined;
}

function messageOf(
  { space }: RequestContext,
  { id, messageId, createdAt, sender, thread, expiresAt, schema, previousAgent }: RequestRow,
  route: RequestTarget,
  { name, parts }: NonNullable<RequestRow["unsent"]>,
  conversation = messageId,
): CotalMessage {
  const terms: RequestPart = {
    kind: REQUEST_PART,
    expiresAt,
    schema,
    conversation,
    isFollowUp: previousAgent !== undefined,
  };
  return {
    id: messageId,
    ts: createdAt,
    space,
    from: { id: dotForm(sender), name },
    ...("role" in route ? { toService: route.role } : { to: route.agent }),
    parts: [...(parts as Part[]), terms],
    contextId: thread ?? id,
  };
}

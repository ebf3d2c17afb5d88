/**
 * Ends requests.
 *
 * Invariant: the end is written once, by compare-and-set. Everyone therefore gets the same result, even if an answer,
 * a second answer, a cancellation and the deadline coincide.
 */
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import type { RequestUpdate } from "../../../shared/messaging/contract/requests.ts";
import type { RequestEnd, RequestRow } from "../../../shared/messaging/server/request-rows.ts";
import { type RequestContext, changeRequest, isRecipientGone } from "./context.ts";
import { endOf, mayAnswer, readReply } from "./replies.ts";

/** A search over this many sequences is recorded, so that another process need not repeat it. */
const LONG_SEARCH = 10_000;
const NO_RECIPIENT = "the agent that it was sent to has been retired, or does not exist";

/** Ends the request if it has been answered in time, has expired, or can no longer be answered. */
export async function settle(context: RequestContext, request: RequestRow): Promise<RequestRow> {
  if (request.end !== undefined) return request;
  // These are read first, so that the search finds every reply from before.
  const hasNoRecipient = await isRecipientGone(context, request);
  const hasExpired = Date.now() >= request.expiresAt;
  const { seqs, searchedTo } = await context.replies(request);
  for (const seq of seqs) {
    const reply = await readReply(context, request, seq);
    if (reply === undefined || reply.entry.timeMs > request.expiresAt) continue;
    const [end, agent] = [endOf(request, reply), reply.message.from.id];
    if (end !== undefined && (await mayAnswer(context, request, agent)))
      return endRequest(context, request, end, agent);
  }
  if (hasExpired) return endRequest(context, request, { state: "expired", at: request.expiresAt });
  if (hasNoRecipient) return endRequest(context, request, { state: "failed", at: Date.now(), reason: NO_RECIPIENT });
  if (request.unsent !== undefined || searchedTo - request.after.dm < LONG_SEARCH) return request;
  return (await changeRequest(context, request, ({ after }) => ({ after: { ...after, dm: searchedTo } }))).row;
}

/** `agent` is the one whose reply ends the request. */
export async function endRequest(
  context: RequestContext,
  request: RequestRow,
  end: RequestEnd,
  agent?: string,
): Promise<RequestRow> {
  const ending = { end, unsent: undefined, ...(agent !== undefined && { agent }) };
  const { row, isChanged } = await changeRequest(context, request, () => ending);
  if (!isChanged) return row;
  context.telemetry.onEnded(end.state);
  await announceChange(context, row);
  if (agent === undefined) await removeFromRoleQueue(context, row);
  return row;
}

/** Prompts the sender and the agent to read the state. They also poll, in case this is lost. */
export async function announceChange(
  { front, space, me }: RequestContext,
  { id, sender, agent }: RequestRow,
): Promise<void> {
  const nc = await front();
  const update = encodeJson({ kind: "changed", id } satisfies RequestUpdate);
  for (const party of [sender, parseDotForm(agent ?? "")]) {
    if (party !== undefined) nc.publish(spaceSubjects(space).requestUpdate(party, me), update);
  }
}

/** If a crash prevents this, the holder that gets the message finds that its request has ended. */
export async function removeFromRoleQueue(
  { store, space }: RequestContext,
  { route, seq, messageId }: RequestRow,
): Promise<void> {
  if (route === undefined || "agent" in route || seq === undefined) return;
  const { task } = spaceNames(space);
  const entry = await leaderGet(store, task, seq);
  const read = entry && readDelivery(entry.subject, entry.data);
  // A recreated queue uses the sequence again.
  if (read?.ok === true && read.delivery.message.id === messageId) await deleteMessage(store, task, seq);
}

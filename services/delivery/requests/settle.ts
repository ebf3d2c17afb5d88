/**
 * Ends requests.
 *
 * Invariant: the end is written once, by compare-and-set. Everyone therefore gets the same result, even if an answer,
 * a second answer, a cancellation and the deadline coincide.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { deleteMessage } from "../../../shared/core/broker/storage/delete.ts";
import { leaderGet } from "../../../shared/core/broker/storage/leader.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type Principal, dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import type { RequestUpdate } from "../../../shared/requests/contract/requests.ts";
import type { RequestEnd, RequestRow } from "../../../shared/requests/rows.ts";
import { type RequestContext, changeRequest } from "./context.ts";
import { currentLifecycle, exists } from "./lifecycles.ts";
import { holderOf, moveRequest } from "./move.ts";
import { isInRoleQueue } from "./position.ts";
import { type Reply, endOf, mayAnswer, readReply, usageIn } from "./replies.ts";
import { resultOf } from "./report.ts";
import { isAnswered, isGivenUp, withReceiver } from "./state.ts";
import { readAncestors, readChildren } from "./tree.ts";
import { withUsage } from "./usage.ts";

/** A search over this many sequences is recorded, so that another process need not repeat it. */
const LONG_SEARCH = 10_000;
const CONCURRENT_CHILDREN = 8;
/** Every session of the sender receives an announcement, so a larger result is left for the one that waits to read. */
const MAX_ANNOUNCED_BYTES = 16 * 1024;
const NO_RECIPIENT = "the agent that it was sent to has been retired, or does not exist";
const AGENT_RETIRED = "the agent that worked on it has been retired";
export const SENDER_RETIRED = "its sender was retired";

/**
 * Ends the request if it has been answered in time, has expired, can no longer be answered, or is no longer needed. If its
 * holder has been retired and the role has another, it makes the request unsent instead.
 */
export async function settle(context: RequestContext, stored: RequestRow): Promise<RequestRow> {
  if (stored.end !== undefined) return stored;
  // These are read first, so that the search finds every reply from before.
  const now = Date.now();
  const [unanswerable, { request, unneeded }] = await Promise.all([
    whyUnanswerable(context, stored),
    followAncestors(context, stored, now),
  ]);
  if (request.end !== undefined) return request;
  const hasExpired = now >= request.expiresAt;
  const isUnsent = request.route === undefined;
  const { seqs, searchedTo } = isUnsent ? { seqs: [], searchedTo: 0 } : await context.replies(request);
  for (const seq of seqs) {
    const reply = await readReply(context, request, seq);
    if (reply === undefined || reply.entry.timeMs > request.expiresAt) continue;
    if (!(await mayAnswer(context, request, reply.message.from.id))) continue;
    const end = await endOf(request, reply);
    if (end !== undefined) return endRequest(context, request, end, reply);
  }
  if (hasExpired) return endRequest(context, request, { state: "expired", at: request.expiresAt });
  const at = Date.now();
  if (unneeded !== undefined) return endRequest(context, request, { state: "cancelled", at, reason: unneeded });
  if (unanswerable !== undefined) {
    const holder = holderOf(request);
    const moved = holder && (await moveRequest(context, request, holder));
    if (moved !== undefined) await settleDescendants(context, moved);
    return moved ?? endRequest(context, request, { state: "failed", at, reason: unanswerable });
  }
  if (request.unsent !== undefined || searchedTo - request.after.dm < LONG_SEARCH) return request;
  return (await changeRequest(context, request, ({ after }) => ({ after: { ...after, dm: searchedTo } }))).row;
}

async function whyUnanswerable(context: RequestContext, request: RequestRow): Promise<string | undefined> {
  const { to, recipientUid, agent, agentUid } = request;
  const route = request.route ?? (recipientUid === undefined ? undefined : to);
  if (route === undefined) return undefined;
  if ("agent" in route) return (await exists(context, route.agent, recipientUid)) ? undefined : NO_RECIPIENT;
  if (agent === undefined || (await exists(context, agent, agentUid))) return undefined;
  // A request that is still in the role's queue goes to another holder. One that waited for its children has left it.
  return (await isInRoleQueue(context, request)) ? undefined : AGENT_RETIRED;
}

/** `unneeded` says why the request is to be cancelled. */
type Need = { readonly request: RequestRow; readonly unneeded: string | undefined };

/**
 * Applies what has become of the request's ancestors and its sender. A request reads its ancestors itself, so that no agent
 * can start on it once one of them has been given up.
 */
export async function followAncestors(context: RequestContext, stored: RequestRow, now: number): Promise<Need> {
  const [ancestors, hasSender] = await Promise.all([readAncestors(context, stored), senderExists(context, stored)]);
  let parent = ancestors.at(-1);
  // The parent's answer may be stored, but unread. It would save the request from its deadline, or its sender's retirement.
  if (parent !== undefined && (!hasSender || now >= parent.expiresAt)) parent = await settle(context, parent);
  const givenUp = [...ancestors, parent].find((row) => row !== undefined && isGivenUp(row));
  if (givenUp !== undefined)
    return { request: stored, unneeded: `the request that it was made for has ended as ${givenUp.end?.state}` };

  const inherit = (current: RequestRow): Partial<RequestRow> | undefined => parent && inheritedChange(current, parent);
  const request = inherit(stored) === undefined ? stored : (await changeRequest(context, stored, inherit)).row;
  return { request, unneeded: hasSender || request.isHandedOver === true ? undefined : SENDER_RETIRED };
}

/** The child of an answered request is handed over, and gets its own deadline. Its children then get that one too. */
function inheritedChange(child: RequestRow, parent: RequestRow): Partial<RequestRow> | undefined {
  const { expiresAt, ownExpiresAt = expiresAt, isHandedOver } = child;
  if (isAnswered(parent)) return isHandedOver === true ? undefined : { isHandedOver: true, expiresAt: ownExpiresAt };
  const inherited = Math.min(ownExpiresAt, parent.expiresAt);
  return inherited > expiresAt ? { expiresAt: inherited } : undefined;
}

/** The workflow host takes some seconds to notice that a run's starter has been revoked, so the starter counts too. */
async function senderExists(context: RequestContext, { sender, caller }: RequestRow): Promise<boolean> {
  const parties = caller === undefined ? [sender] : [sender, caller];
  const existing = await Promise.all(parties.map((party) => exists(context, dotForm(party), party.uid)));
  return !existing.includes(false);
}

/** `reply` is the one that ends the request. */
export async function endRequest(
  context: RequestContext,
  request: RequestRow,
  end: RequestEnd,
  reply?: Reply,
): Promise<RequestRow> {
  const agent = reply && (await agentOf(context, request, reply));
  const mayCarryResult = reply !== undefined && canAnnounceResult(context, request, reply);
  const { row, isChanged } = await changeRequest(context, request, (current) => ({
    ...agent,
    ...(agent !== undefined && agent.agent !== current.agent && withReceiver(current, current.agent)),
    ...(reply && withUsage(current, reply.message.from.id, usageIn(reply))),
    end,
    unsent: undefined,
    // The operator may retry it.
    content: isGivenUp({ ...current, end }) ? (current.unsent ?? current.content) : undefined,
  }));
  if (!isChanged) return row;
  context.telemetry.onEnded(row);
  context.fairness.releaseAfter(row);
  const hasResult = (await mayCarryResult) && row.children === undefined && end.replySeq !== undefined;
  await announce(context, row.sender, { id: row.id, ...(hasResult && { result: resultOf(row, [row], reply) }) });
  await announce(context, parseDotForm(row.agent ?? ""), { id: row.id });
  if (reply === undefined) await removeFromRoleQueue(context, row);
  if (isGivenUp(row)) await settleDescendants(context, row);
  return row;
}

/** An agent that has replied without `begin` is not in the row yet. */
async function agentOf(context: RequestContext, request: RequestRow, { message }: Reply): Promise<Partial<RequestRow>> {
  const agent = message.from.id;
  const known = request.agent === agent ? request.agentUid : request.recipientUid;
  return { agent, agentUid: known ?? (await currentLifecycle(context, agent)) };
}

/** Cancels them promptly. If a crash prevents this, each is cancelled when it is next settled. */
async function settleDescendants(context: RequestContext, request: RequestRow): Promise<void> {
  await mapConcurrent(await readChildren(context, request), CONCURRENT_CHILDREN, async (child) => {
    const settled = await settle(context, child);
    // A child that has been answered can have left its own children open.
    if (!isGivenUp(settled)) await settleDescendants(context, settled);
  });
}

/** Announcements go to a name, so a later actor of a retired sender's name would get the result. Never rejects. */
async function canAnnounceResult(context: RequestContext, { sender }: RequestRow, { entry }: Reply): Promise<boolean> {
  if (entry.data.length > MAX_ANNOUNCED_BYTES) return false;
  return exists(context, dotForm(sender), sender.uid).catch(() => false);
}

export const announceStart = (context: RequestContext, { id, sender, agent }: RequestRow): Promise<void> =>
  announce(context, sender, { id, startedBy: agent });

/** Tells a party that the state has changed. It also polls, in case this is lost. */
async function announce(
  { front, space, me }: RequestContext,
  party: Principal | undefined,
  change: Omit<Extract<RequestUpdate, { kind: "changed" }>, "kind">,
): Promise<void> {
  if (party === undefined) return;
  const update: RequestUpdate = { kind: "changed", ...change };
  (await front()).publish(spaceSubjects(space).requestUpdate(party, me), encodeJson(update));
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

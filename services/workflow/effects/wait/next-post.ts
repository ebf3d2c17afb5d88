/** `wait(message(…))` and `wait(replied(…))`: finds the first post that the wait may return. */
import type { StoredEntry } from "../../../../shared/core/broker/storage/leader.ts";
import { type CotalMessage, readDelivery } from "../../../../shared/messaging/contract/message.ts";
import { runActor } from "../../../../shared/identity/rows/runs.ts";
import { areConcurrent } from "../../../../shared/workflows/language/engine/journal.ts";
import { type Cursor, type Watch, chainOf } from "../../../../shared/workflows/rows/runs.ts";
import { type ChannelAccess, checkAdmission } from "../../runs/admission.ts";
import { nextMatch, textOf } from "../../store/watcher.ts";
import { lastPost } from "../../store/store.ts";
import type { EffectContext } from "../effect.ts";
import { resolveSender } from "./awaited-actor.ts";
import { type Loss, findLoss } from "./lost-posts.ts";
import { claimPost } from "./post-claims.ts";
import { inheritedPosts, parentOf } from "./post-cursors.ts";
import { watchFor } from "./post-watch.ts";
import { type Observation, Position, type WaitRequest, type WaitResult } from "./types.ts";

type FoundPost = { readonly seq: number; readonly result: WaitResult };

/** A run posts under the display name `run-ID`. */
const RUN_NAME_PREFIX = /^run-/;

export async function observePost(
  run: EffectContext,
  request: WaitRequest,
  access: ChannelAccess,
): Promise<Observation> {
  const { after, checked, loss: lossAtStart } = Position.parse(request.external);
  const { event, agent } = await resolveSender(run, request.input.event);
  const watch = watchFor(run, event, after, access);
  if (lossAtStart !== undefined) return { kind: "lost", loss: lossAtStart };

  const post = await findPost(run, request, watch, access);
  if (post === undefined) return { kind: "not-yet", wake: { watches: [watch] } };

  // A wait that goes on from another must not skip over posts that were removed before it could read them.
  if (checked !== undefined && post.seq > checked + 1) {
    // Posts that lack the text may have come and gone while the wait was watching, which is no loss.
    const wasWatchingForText = watch.post?.contains !== undefined && post.result.at > request.startedAt;
    const loss = wasWatchingForText ? undefined : await lossAfter(run, request, checked);
    if (loss !== undefined) return { kind: "lost", loss };
  }
  const result = agent === undefined ? post.result : { ...post.result, from: agent };
  return { kind: "happened", result, matched: post.seq };
}

/** Returns the latest position from which a wait finds the same posts as from `cursor`. */
export async function positionOfNextPost(run: EffectContext, request: WaitRequest, cursor: Cursor): Promise<number> {
  const access = await checkAdmission(run.host.store, run.admission);
  const { event } = await resolveSender(run, request.input.event);
  // This is read first, so that the search covers every post up to it.
  const end = await lastPost(run.host.store);
  const watch = watchFor(run, event, cursor.after, access);
  const post = await findPost(run, { ...request, external: { after: cursor.after, skip: cursor.skip } }, watch, access);
  return post === undefined ? Math.max(cursor.after, end) : post.seq - 1;
}

/** Moves `watch.after` past each post that it reads, so that a post which does not count cannot wake the run again. */
async function findPost(
  run: EffectContext,
  request: WaitRequest,
  watch: Watch,
  access: ChannelAccess,
): Promise<FoundPost | undefined> {
  const { skip, queue } = Position.parse(request.external);
  for (;;) {
    const entry = await nextMatch(run.host.store.nc, watch);
    if (entry === undefined) return undefined;
    watch.after = entry.seq;

    const read = readDelivery(entry.subject, entry.data);
    if (!read.ok || !access.mayRead(read.delivery.target)) continue;
    const { subject, target: channel, message } = read.delivery;

    // A wait without `skip` belongs to an older run, which also received its own posts.
    if (skip !== undefined) {
      if (skip.includes(entry.seq)) continue;
      if (await isOwnPost(run, request, subject.actor, message)) continue;
    }
    // A post after the deadline only shows that this wait has timed out, so it stays free for another.
    const isInTime = entry.timeMs <= (request.dueAt ?? Infinity);
    if (queue !== undefined && isInTime && !claimPost(run, request.requestId, queue, entry.seq)) continue;

    const from = subject.owner === run.admission.identity.owner ? subject.actor : subject.sender;
    return { seq: entry.seq, result: { from, text: textOf(message).toWellFormed(), channel, at: entry.timeMs } };
  }
}

/**
 * Checks whether posts after the sequence `checked` may be gone, from a sender whose posts the wait can return.
 * `seenAt` is the time of that position, as in `findLoss`.
 */
export async function lossAfter(
  run: EffectContext,
  request: WaitRequest,
  checked: number,
  seenAt?: number,
): Promise<Loss | undefined> {
  const access = await checkAdmission(run.host.store, run.admission);
  const { event } = await resolveSender(run, request.input.event);
  const watch = watchFor(run, event, checked, access);
  const awaitedSender = watch.post?.from;
  const isFromCountedSender = async ({ subject, data }: StoredEntry): Promise<boolean> => {
    const read = readDelivery(subject, data);
    // An unreadable post says nothing about the sender's earlier ones.
    if (!read.ok) return true;
    const { from, target, message } = read.delivery;
    if (awaitedSender !== undefined && from !== awaitedSender) return false;
    if (!access.mayRead(target)) return false;
    return !(await isOwnPost(run, request, read.delivery.subject.actor, message));
  };
  return findLoss(run.host.store, watch, isFromCountedSender, seenAt);
}

/** Whether the run made the post, other than in a concurrent branch, or a run that it continues or forks did. */
async function isOwnPost(
  { host, row, entries }: EffectContext,
  request: WaitRequest,
  senderActor: string,
  message: CotalMessage,
): Promise<boolean> {
  // The name is only a claim, but the broker has checked the actor.
  const senderRunId = message.from.name.replace(RUN_NAME_PREFIX, "");
  if (senderActor !== runActor(senderRunId)) return false;

  if (senderRunId === row.runId) {
    const postingStep = entries.findLast(({ requestId }) => requestId === message.id);
    return !areConcurrent(parentOf(request.key), postingStep?.scope ?? "");
  }
  const { chains: inheritedChains } = await inheritedPosts(host.store, row);
  return [chainOf(row.runId), ...inheritedChains].includes(chainOf(senderRunId));
}

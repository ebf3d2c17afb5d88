/**
 * Decides where an ordinary wait begins from revision 3 on: where the last wait for its event stopped, so that a loop
 * gets every post. After a question it begins at the question instead, because an earlier post cannot be the answer.
 *
 * Everything here follows from the steps that came before the wait, in its own branch or in one that has ended.
 */
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { concreteChannel } from "../../../../shared/core/contract/channels.ts";
import { isObject } from "../../../../shared/core/contract/json.ts";
import { areConcurrent } from "../../../../shared/workflows/language/engine/journal.ts";
import type { JournalEntry, WaitEvent } from "../../../../shared/workflows/language/types.ts";
import type { Cursor, PostsRow } from "../../../../shared/workflows/rows/runs.ts";
import type { EffectContext } from "../effect.ts";
import { ignoreRejection } from "../../runs/failures.ts";
import { lossAfter, positionOfNextPost } from "./next-post.ts";
import {
  type Wait,
  branchCursor,
  cursorAt,
  inheritedPosts,
  lostThrough,
  matchesOf,
  parentOf,
  positionAt,
  received,
  stepsOf,
  waitsOf,
} from "./post-cursors.ts";
import type { Position, WaitRequest } from "./types.ts";

const EVENT_ID_LENGTH = 16;
/** For how many events a run that continues takes over the position. They are the most recently awaited ones. */
const MAX_INHERITED_EVENTS = 1000;

export const eventIdOf = (event: WaitEvent): string => canonicalDigest(event).slice(-EVENT_ID_LENGTH);

export async function continuedPosition(run: EffectContext, request: WaitRequest): Promise<Position> {
  const event = eventIdOf(request.input.event);
  const scope = parentOf(request.key);
  const steps = stepsOf(run.entries);
  const earlier = steps.filter((step) => !areConcurrent(scope, step.scope));
  const waits = waitsOf(earlier).filter((wait) => wait.event !== undefined);
  const inherited = await inheritedPosts(run.host.store, run.row);

  const sameEvent = waits.filter((wait) => wait.event === event);
  // A wait for an answer inside a loop must not move the position of the wait at the top of that loop.
  const last = sameEvent.findLast(({ step }) => step.line === request.line) ?? sameEvent.at(-1);
  const stopped = last === undefined ? inherited.events?.[event] : await cursorAfter(run, steps, last);
  // An event that is computed can differ in each round of a loop.
  const firstRound = waits.find(({ step }) => step.line === request.line);
  const question = lastQuestion(earlier, request.input.event, firstRound?.step.seq ?? Infinity);
  const asked = question && (await positionAt(run, question.startedAt));

  if (stopped === undefined) {
    const start = hasOnlyStartedAgents(earlier) ? (inherited.first?.after ?? run.row.postsAfter) : undefined;
    const after = asked ?? firstRound?.after ?? start;
    const cursor = await (after === undefined ? branchCursor(run, scope) : cursorAt(run, scope, after));
    return { event, ...(firstRound === undefined ? cursor : await withoutUnwanted(run, request, cursor)) };
  }

  const { after, skip } = await cursorAt(run, scope, Math.max(stopped.after, asked ?? 0));
  const checked = Math.max(stopped.checked ?? 0, after);
  const cursor = { after, skip: [...new Set([...skip, ...stopped.skip])] };
  // A refusal fails the step when it is performed.
  const seenAt = Math.max(timeSeen(last) ?? run.spec.pins.startedAt, question?.startedAt ?? 0);
  const loss = await lossAfter(run, request, checked, seenAt).catch(ignoreRejection);
  if (loss !== undefined) return { event, ...cursor, checked, loss };
  const next = await withoutUnwanted(run, request, cursor);
  return { event, ...next, checked: Math.max(checked, next.after) };
}

/** Only effects have a request id. */
const hasOnlyStartedAgents = (steps: readonly JournalEntry[]): boolean =>
  steps.every(({ kind, requestId }) => requestId === undefined || kind === "spawn" || kind === "monitor");

/**
 * Returns the latest post in the event's channel, or turn of its agent, that can be a question. One that the program
 * first reached after the wait, which was at the step `firstWait`, follows the wait in a loop and reports on its work.
 */
function lastQuestion(steps: readonly JournalEntry[], event: WaitEvent, firstWait: number): JournalEntry | undefined {
  const channel = event.event === "message" ? concreteChannel(event.channel) : undefined;
  const agent = event.event === "message" ? event.from : "agent" in event ? event.agent : undefined;
  const candidates = steps.filter(({ kind, external }) => {
    if (!isObject(external)) return false;
    if (kind === "post") return channel !== undefined && external["channel"] === channel;
    return (kind === "turn" || kind === "ask") && external["agent"] === agent;
  });
  const linesBefore = new Set(candidates.filter(({ seq }) => seq < firstWait).map(({ line }) => line));
  return candidates.findLast(({ line }) => linesBefore.has(line));
}

/** Where the next wait for the same event goes on. A post that only the loser of a race has matched is still to come. */
async function cursorAfter(run: EffectContext, steps: readonly JournalEntry[], wait: Wait): Promise<Cursor> {
  const { step, matched, skip = [] } = wait;
  const isReceived = received(steps, [wait]).length > 0;
  const after = isReceived ? (matched ?? wait.after) : wait.after;
  // A wait that ended without a post has seen all posts until then.
  const isEmpty = matched === undefined && step.error === undefined;
  const checked = Math.max(
    wait.checked ?? after,
    isReceived ? (matched ?? lostThrough(step)) : 0,
    isEmpty ? await positionAt(run, step.endedAt ?? step.startedAt) : 0,
  );
  return { after, skip: skip.filter((seq) => seq > after), checked };
}

/** The time of a wait's post, or at which it ended without one. */
function timeSeen(wait: Wait | undefined): number | undefined {
  const { result, endedAt } = wait?.step ?? {};
  return isObject(result) ? Number(result["at"]) : endedAt;
}

/** Moves a cursor up to the next post for the wait. Otherwise a wait that never gets one would record ever more to skip. */
async function withoutUnwanted(run: EffectContext, request: WaitRequest, cursor: Cursor): Promise<Cursor> {
  const after = (await positionOfNextPost(run, request, cursor).catch(ignoreRejection)) ?? cursor.after;
  return { after, skip: cursor.skip.filter((seq) => seq > after) };
}

/** The positions at which the waits of the run that continues this one go on. */
export async function eventsToInherit(run: EffectContext): Promise<NonNullable<PostsRow["events"]>> {
  const steps = stepsOf(run.entries);
  const byEvent = new Map<string, Wait[]>();
  for (const wait of waitsOf(steps)) {
    if (wait.event === undefined) continue;
    const waits = byEvent.get(wait.event) ?? [];
    waits.push(wait);
    // The latest event comes last.
    byEvent.delete(wait.event);
    byEvent.set(wait.event, waits);
  }

  const { events = {} } = await inheritedPosts(run.host.store, run.row);
  const cursors = Object.entries(events).filter(([event]) => !byEvent.has(event));
  for (const [event, waits] of [...byEvent].slice(-MAX_INHERITED_EVENTS)) {
    // The next run begins with the wait that came first in this one.
    const last = waits.findLast(({ step }) => step.line === waits[0]?.step.line) as Wait;
    const cursor = await cursorAfter(run, steps, last);
    const later = matchesOf(received(steps, waits)).filter((seq) => seq > cursor.after);
    cursors.push([event, { ...cursor, skip: [...new Set([...cursor.skip, ...later])] }]);
  }
  return Object.fromEntries(cursors.slice(-MAX_INHERITED_EVENTS));
}

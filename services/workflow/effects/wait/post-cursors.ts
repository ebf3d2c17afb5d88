/**
 * Works out which posts a `wait` may return. Everything here follows from the journal, where each wait records the
 * sequence of the post that it matched, so no other step has to read the chat stream's position.
 */
import { areConcurrent, isWithin } from "../../../../shared/workflows/language/engine/journal.ts";
import { type StoredEntry, leaderNext } from "../../../../shared/core/broker/storage/leader.ts";
import { type JournalEntry, keyOf } from "../../../../shared/workflows/language/index.ts";
import { isObject } from "../../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../../../shared/messaging/contract/message.ts";
import { type Cursor, PostsRow, type RunRow, workflowKey } from "../../../../shared/workflows/rows/runs.ts";
import { type Store, lastPost } from "../../store/store.ts";
import type { EffectContext } from "../effect.ts";
import type { Position } from "./types.ts";

/** A wait's `Position`, and the sequence of the post that it matched. */
type WaitRecord = Position & { readonly matched?: number };
export type Wait = WaitRecord & { readonly step: JournalEntry };

const inherited = new WeakMap<RunRow, PostsRow>();

export async function inheritedPosts({ workflow }: Store, row: RunRow): Promise<PostsRow> {
  if (row.continuedFrom === undefined && row.forkedFrom === undefined) return { chains: [], queues: {} };
  const posts = inherited.get(row) ?? (await workflow.read(workflowKey.posts(row.runId), PostsRow))?.value;
  if (posts !== undefined) inherited.set(row, posts);
  return posts ?? { chains: [], queues: {} };
}

/** The latest entry of each step, in the order in which the steps began. */
export function stepsOf(entries: readonly JournalEntry[]): JournalEntry[] {
  const bySeq: JournalEntry[] = [];
  for (const entry of entries) bySeq[entry.seq] = entry;
  return bySeq.filter(Boolean);
}

export const waitsOf = (steps: readonly JournalEntry[]): Wait[] =>
  steps.filter(({ kind }) => kind === "wait").map((step) => ({ ...(step.external as WaitRecord), step }));

/** The path of the branch that contains a step or, given a branch's path, the key of its scope. */
export const parentOf = (key: string): string => key.slice(0, key.lastIndexOf("/"));

/** The last sequence that a wait's error reports as possibly lost. */
export const lostThrough = ({ error }: JournalEntry): number =>
  error?.code === "L4106" && isObject(error.detail) ? Number(error.detail["through"]) : 0;

/**
 * Returns the waits whose post, or report of lost posts, the program has received. A wait in a branch that lost a race
 * is not among them, unless that branch went on to another step.
 */
export function received(steps: readonly JournalEntry[], waits: readonly Wait[]): Wait[] {
  const losers = new Set(steps.flatMap((step) => step.cancel?.losers.map((key) => `${keyOf(step)}/b:${key}`) ?? []));
  const isDiscarded = ({ scope, seq }: JournalEntry): boolean => {
    let loser = scope;
    while (loser !== "" && !losers.has(loser)) loser = parentOf(parentOf(loser));
    if (loser === "") return false;
    const follows = (next: JournalEntry): boolean =>
      next.seq > seq && isWithin(next.scope, loser) && !areConcurrent(scope, next.scope) && !isCleanUp(next);
    return !steps.some(follows);
  };
  return waits.filter(({ matched, step }) => (matched !== undefined || lostThrough(step) > 0) && !isDiscarded(step));
}

const isCleanUp = ({ kind, scope }: JournalEntry): boolean => kind === "defer" || scope.includes("/defer:");
export const matchesOf = (waits: readonly Wait[]): number[] => waits.flatMap(({ matched }) => matched ?? []);

/** Whether a wait with `since: "start"` for this event has returned the post. */
export function isTaken({ entries }: EffectContext, queue: string, seq: number): boolean {
  const steps = stepsOf(entries);
  return (
    received(
      steps,
      waitsOf(steps).filter((wait) => wait.queue === queue && wait.matched === seq),
    ).length > 0
  );
}

/** Where the next wait with `since: "start"` for this event begins. All branches share the position. */
export async function queueCursor(run: EffectContext, queue: string): Promise<Cursor> {
  const steps = stepsOf(run.entries);
  const waits = waitsOf(steps).filter((wait) => wait.queue === queue);
  const base = (await inheritedPosts(run.host.store, run.row)).queues[queue] ?? {
    after: run.row.postsAfter ?? (await positionAt(run, run.spec.pins.startedAt)),
    skip: [],
  };
  const delivered = received(steps, waits);
  const taken = new Set(matchesOf(delivered));
  const after = Math.min(
    Math.max(base.after, ...taken),
    // A post that a losing branch matched is returned again, and one that a pending wait has found may be.
    ...matchesOf(waits).flatMap((seq) => (taken.has(seq) ? [] : seq - 1)),
    ...waits.flatMap((wait) => (wait.step.state === "pending" ? wait.after : [])),
  );
  // A wait that ended without a post has seen all posts until then. Each wait records what the earlier ones had seen.
  const latest = waits.at(-1);
  const empty = waits.findLast(
    ({ matched, step }) =>
      matched === undefined && step.error === undefined && (step.endedAt ?? -1) >= (latest?.step.startedAt ?? 0),
  );
  const checked = Math.max(
    latest?.checked ?? base.checked ?? base.after,
    empty ? await positionAt(run, empty.step.endedAt ?? 0) : 0,
    ...delivered.map(({ matched, step }) => matched ?? lostThrough(step)),
  );
  return { after, skip: [...base.skip, ...taken].filter((seq) => seq > after), checked };
}

/** The time of the latest post that a wait for this event has returned, or at which one ended without a post. */
export function lastSeenAt({ entries, spec }: EffectContext, queue: string): number {
  const times = waitsOf(stepsOf(entries))
    .filter((wait) => wait.queue === queue)
    .map(({ step: { result, endedAt = 0 } }) => (isObject(result) ? Number(result["at"]) : endedAt));
  return times.length > 0 ? Math.max(...times) : spec.pins.startedAt;
}

/** The cursor at the previous step of the branch `scope`, or at `limit` if that is earlier. */
export async function branchCursor(run: EffectContext, scope: string, limit = Infinity): Promise<Cursor> {
  const steps = stepsOf(run.entries);
  const { first } = await inheritedPosts(run.host.store, run.row);
  const { previous } = previousStep(steps, scope);
  const after = previous ? await positionOf(run, previous, waitsOf(steps)) : (first?.after ?? run.row.postsAfter ?? 0);
  return cursorAt(run, scope, Math.min(limit, after));
}

/** The cursor at a position, which skips the later posts that the branch `scope` has already received. */
export async function cursorAt(run: EffectContext, scope: string, after: number): Promise<Cursor> {
  const steps = stepsOf(run.entries);
  const waits = waitsOf(steps);
  const { first } = await inheritedPosts(run.host.store, run.row);
  const { isQueued } = previousStep(steps, scope);
  // Concurrent branches each receive a post, except one that began only when another had ended.
  const earlier = waits.filter(
    ({ matched = 0, step }) => matched > after && (isQueued || !areConcurrent(scope, step.scope)),
  );
  return { after, skip: [...(first?.skip ?? []), ...matchesOf(received(steps, earlier))].filter((seq) => seq > after) };
}

/** A branch's first step comes after the step before its scope. `isQueued`: the branch had to wait for a free slot. */
function previousStep(steps: readonly JournalEntry[], scope: string) {
  let isQueued = false;
  for (let path = scope, before = Infinity; ;) {
    const previous = steps.findLast((step) => step.scope === path && step.seq < before && step.kind !== "defer");
    if (previous !== undefined || path === "") return { previous, isQueued };
    const [key, branch] = [parentOf(path), path.slice(path.lastIndexOf("/b:") + 3)];
    path = parentOf(key);
    const enclosing = steps.findLast((step) => step.scope === path && keyOf(step) === key);
    // A clean-up is registered long before it starts.
    before = enclosing === undefined || enclosing.kind === "defer" ? Infinity : enclosing.seq;
    const slots = isObject(enclosing?.external) ? Number(enclosing.external["concurrency"]) : Infinity;
    isQueued ||= (enclosing?.branches?.indexOf(branch) ?? 0) >= slots;
  }
}

/** The position of a wait's match, or else of a step's start. A scope's waits may have matched earlier posts. */
async function positionOf(run: EffectContext, step: JournalEntry, waits: readonly Wait[]): Promise<number> {
  const matched = waits.findLast((wait) => wait.step === step)?.matched;
  if (matched !== undefined) return matched;
  const key = keyOf(step);
  const inner = matchesOf(waits.filter((wait) => wait.step.seq > step.seq && isWithin(wait.step.scope, key)));
  return Math.min(await positionAt(run, step.startedAt), ...inner.map((seq) => seq - 1));
}

/**
 * Returns the sequence after which posts were stored at or after a time. It searches back from the end. The broker's
 * own search by time is not used, because some 2.12 releases get it wrong next to deleted messages.
 */
export async function positionAt(run: EffectContext, time: number): Promise<number> {
  const { store } = run.host;
  const [stream, filter] = [spaceNames(store.space).chat, spaceSubjects(store.space).chatAll];
  let [low, high] = [run.row.postsAfter ?? 0, await lastPost(store)];
  for (let stride = 1; low < high; stride *= 4) {
    const middle = Math.max(Math.floor((low + high) / 2), high - stride);
    const entry = await leaderNext(store.nc, stream, filter, middle + 1);
    if (entry === undefined || entry.seq > high || postedAt(run, entry) >= Math.floor(time)) high = middle;
    else low = entry.seq;
  }
  return high;
}

/** A restore stores every post again, so for those the sender's timestamp is the only record of the time. */
function postedAt({ admission }: EffectContext, { subject, data, timeMs }: StoredEntry): number {
  if (admission.provenance.kind !== "operator" || timeMs > admission.admittedAt) return timeMs;
  const read = readDelivery(subject, data);
  return read.ok ? Math.min(read.delivery.message.ts, timeMs) : timeMs;
}

/** What the run that continues this one needs, so that it misses no post and gets none again. */
export async function postsToInherit(run: EffectContext): Promise<PostsRow> {
  const { chains, queues } = await inheritedPosts(run.host.store, run.row);
  const posts: PostsRow = { chains, first: await branchCursor(run, ""), queues: { ...queues } };
  for (const queue of new Set(waitsOf(stepsOf(run.entries)).flatMap((wait) => wait.queue ?? []))) {
    posts.queues[queue] = await queueCursor(run, queue);
  }
  return posts;
}

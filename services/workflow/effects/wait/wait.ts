/**
 * `sleep` and `wait`.
 *
 * Invariant: a wait's start position and deadline are recorded with its pending step, and its result depends only on
 * the journal and on stored messages. It is therefore the same whenever, and on whichever host, the run is loaded.
 */
import { areConcurrent } from "../../../../shared/workflows/language/engine/journal.ts";
import { z } from "zod";
import { watchRows } from "../../store/store.ts";
import { type StoredEntry, leaderLast } from "../../../../shared/core/broker/storage/leader.ts";
import { LIMITS } from "../../../../shared/workflows/language/limits.ts";
import type { EffectOutcome, EffectRequest } from "../../../../shared/workflows/language/types.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { concreteChannel } from "../../../../shared/core/contract/channels.ts";
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import { type CotalMessage, readDelivery } from "../../../../shared/messaging/contract/message.ts";
import { NameRow, nameKey } from "../../../../shared/agents/rows.ts";
import { runActor } from "../../../../shared/identity/rows/runs.ts";
import type { Wake, Watch } from "../../../../shared/workflows/rows/runs.ts";
import { type ChannelAccess, checkAdmission } from "../../driver/admission.ts";
import { chainOf } from "../../store/chains.ts";
import { nextMatch, textOf } from "../../store/watcher.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "../effect.ts";
import { ignoreRejection } from "../failures.ts";
import { type Loss, findLoss } from "./lost-posts.ts";
import { branchCursor, inheritedPosts, isTaken, lastPost, lastSeenAt, parentOf, queueCursor } from "./post-cursors.ts";
import { channelDenied } from "../post.ts";

/**
 * Recorded as the `external` of a wait, turn or ask. `after` is the chat stream's sequence after which posts count.
 * `agent` is the agent that was prompted, or whose reply is awaited. For `skip`, `queue` and `checked`, see
 * `post-cursors.ts`. `loss` is set if posts may have been removed before the wait began.
 */
const Position = z.object({
  after: z.int(),
  agent: z.string().optional(),
  skip: z.array(z.int()).optional(),
  queue: z.string().optional(),
  checked: z.int().optional(),
  loss: z.object({ through: z.int(), reason: z.string() }).optional(),
});

/** The awaited event and its time or, if it has not happened, when to check again. */
type Observation =
  | { readonly result: { readonly at: number; readonly [field: string]: unknown }; readonly matched?: number }
  | { readonly loss: Loss }
  | Wake;

/** By loaded run, the request id of the wait that has found a post but may not be in the journal yet. */
const claims = new WeakMap<object, Map<string, string>>();

const checkSleep = async ({ host }: EffectContext, { dueAt = 0 }: EffectRequest<"sleep">): Promise<Progress> =>
  host.now() >= dueAt ? succeeded(null, dueAt) : waiting({ at: dueAt });

export const sleep: Effect<"sleep"> = { advance: checkSleep, peek: checkSleep };

export const wait: Effect<"wait"> = {
  prepare: async (run, request) => {
    const { key, input } = request;
    const { event, since } = input;
    if (event.event === "idle" || event.event === "down") return { after: await chatPosition(run) };
    await (await run.journal()).flush();
    if (since !== undefined) {
      const queue = canonicalDigest(event).slice(-16);
      const { after, skip, checked = after } = await queueCursor(run, queue);
      // A refusal fails the step when it is performed.
      const loss = await lossOf(run, request, checked, lastSeenAt(run, queue)).catch(ignoreRejection);
      return { queue, after, skip, checked, ...(loss && { loss }) };
    }
    const agent = "agent" in event ? { agent: event.agent } : undefined;
    // An agent usually replies during its turn, so the first wait after a turn counts from that turn's start.
    const latest =
      agent && run.entries.findLast(({ external }) => Position.safeParse(external).data?.agent === agent.agent);
    const turn = latest !== undefined && latest.kind !== "wait" ? Position.parse(latest.external).after : undefined;
    if (run.row.revision) return { ...agent, ...(await branchCursor(run, parentOf(key), turn)) };
    // Before revision 1, a wait saw only later posts.
    return { ...agent, after: turn ?? (await chatPosition(run)) };
  },
  advance: checkWait,
  peek: checkWait,
};

export const chatPosition = ({ host }: EffectContext): Promise<number> => lastPost(host.store);

async function checkWait(run: EffectContext, request: EffectRequest<"wait">): Promise<Progress> {
  const { dueAt = Infinity, startedAt } = request;
  // Read the clock first: a message stored before this time is certain to be found.
  const now = run.host.now();
  const seen = await observe(run, request, now);
  if ("loss" in seen) {
    const { through, reason } = seen.loss;
    const message = `posts that the run has not seen may be gone, because ${reason}`;
    return { status: "failed", error: { code: "L4106", kind: "runtime", message, detail: { through } } };
  }
  if ("result" in seen && seen.result.at <= dueAt) {
    const { result, matched } = seen;
    const external = matched !== undefined && { external: { ...(request.external as object), matched } };
    return { ...outcomeOf(result, Math.max(startedAt, result.at)), ...external };
  }
  if ("result" in seen || now >= dueAt) return succeeded(null, dueAt);
  return waiting({ ...seen, at: seen.at === undefined ? request.dueAt : Math.min(seen.at, dueAt) });
}

/** A post can be larger than a step's result only if it bypassed the SDK. The next wait continues after it. */
function outcomeOf(result: Readonly<Record<string, unknown>>, endedAt: number): EffectOutcome {
  if (Buffer.byteLength(JSON.stringify(result)) <= LIMITS.valueBytes) return succeeded(result, endedAt);
  const message = `the post from ${String(result["from"])} is larger than ${LIMITS.valueBytes / 1024} KiB`;
  return { status: "failed", error: { code: "L4000", kind: ErrorCode.ResourceExhausted, message }, endedAt };
}

async function observe(run: EffectContext, request: EffectRequest<"wait">, now: number): Promise<Observation> {
  const { event } = request.input;
  const access = await checkAdmission(run.host.store, run.admission);
  if (event.event === "down") return observeDown(run, event.agent);
  const { after, checked, loss } = Position.parse(request.external);
  const watch = watchFor(run, request, after, access);
  if (event.event === "idle") {
    const at = await firstSilence(run, watch, request.startedAt, event.duration);
    return at <= now ? { result: { channel: concreteChannel(event.channel), at } } : { at };
  }
  if (loss !== undefined) return { loss };
  const seen = await observePost(run, request, watch, access);
  if (checked === undefined || !("result" in seen) || (seen.matched ?? 0) <= checked + 1) return seen;
  // Posts that lack the text may have come and gone while the wait was watching, which is no loss.
  if (watch.post?.contains !== undefined && seen.result.at > request.startedAt) return seen;
  const later = await lossOf(run, request, checked);
  return later === undefined ? seen : { loss: later };
}

function watchFor(run: EffectContext, request: EffectRequest<"wait">, after: number, access: ChannelAccess): Watch {
  const { event } = request.input;
  const { space, identity } = run.admission;
  // An empty `post` selects every valid channel post.
  const posts = { stream: spaceNames(space).chat, after, post: {} };
  if ("agent" in event)
    return { ...posts, filter: spaceSubjects(space).chatGrant({ owner: identity.owner, actor: event.agent }, ">") };
  const channel = concreteChannel(event.channel);
  if (!access.mayRead(channel)) throw channelDenied("read", channel);
  const watch: Watch = { ...posts, filter: spaceSubjects(space).chatRead(channel) };
  if (event.event === "idle") return watch;
  // Anyone can choose a display name, so a bare name means an actor of the run's own owner.
  const from = event.from === undefined || event.from.includes(".") ? event.from : `${identity.owner}.${event.from}`;
  return { ...watch, post: { from, contains: event.matches } };
}

/** Whether posts after the sequence `checked` may be gone, from a sender whose posts the wait can return. */
async function lossOf(run: EffectContext, request: EffectRequest<"wait">, checked: number, seenAt?: number) {
  const access = await checkAdmission(run.host.store, run.admission);
  const watch = watchFor(run, request, checked, access);
  const counts = async ({ subject, data }: StoredEntry): Promise<boolean> => {
    const read = readDelivery(subject, data);
    if (!read.ok) return true;
    const { from, target, message } = read.delivery;
    if (from !== (watch.post?.from ?? from) || !access.mayRead(target)) return false;
    return !(await isOwnPost(run, request, read.delivery.subject.actor, message));
  };
  return findLoss(run.host.store, watch, counts, seenAt);
}

async function observePost(
  run: EffectContext,
  request: EffectRequest<"wait">,
  watch: Watch,
  access: ChannelAccess,
): Promise<Observation> {
  const { skip, queue } = Position.parse(request.external);
  for (;;) {
    const entry = await nextMatch(run.host.store.nc, watch);
    if (entry === undefined) return { watches: [watch] };
    watch.after = entry.seq;
    const read = readDelivery(entry.subject, entry.data);
    if (!read.ok || !access.mayRead(read.delivery.target)) continue;
    const { subject, target: channel, message } = read.delivery;
    if (skip !== undefined && (skip.includes(entry.seq) || (await isOwnPost(run, request, subject.actor, message))))
      continue;
    const isInTime = entry.timeMs <= (request.dueAt ?? Infinity);
    if (queue !== undefined && isInTime && !claim(run, request, queue, entry.seq)) continue;
    const from = subject.owner === run.admission.identity.owner ? subject.actor : subject.sender;
    const text = textOf(message).toWellFormed();
    return { result: { from, text, channel, at: entry.timeMs }, matched: entry.seq };
  }
}

/** Whether the run made the post, other than in a concurrent branch, or a run that it continues or forks did. */
async function isOwnPost(
  { host, row, entries }: EffectContext,
  { key }: EffectRequest<"wait">,
  actor: string,
  { id, from }: CotalMessage,
): Promise<boolean> {
  const runId = from.name.replace(/^run-/, "");
  if (actor !== runActor(runId)) return false;
  if (runId === row.runId) {
    return !areConcurrent(parentOf(key), entries.findLast(({ requestId }) => requestId === id)?.scope ?? "");
  }
  return [chainOf(row.runId), ...(await inheritedPosts(host.store, row)).chains].includes(chainOf(runId));
}

/** Gives a post to one of the waits with `since: "start"` for an event. Returns false if another has it. */
function claim(run: EffectContext, { requestId }: EffectRequest<"wait">, queue: string, seq: number): boolean {
  const held = claims.get(run.entries) ?? new Map<string, string>();
  claims.set(run.entries, held);
  const holder = held.get(`${queue} ${seq}`) ?? requestId;
  const isHeld =
    holder !== requestId && run.entries.findLast((entry) => entry.requestId === holder)?.state === "pending";
  if (isHeld || isTaken(run, queue, seq)) return false;
  held.set(`${queue} ${seq}`, requestId);
  return true;
}

/** Returns when the channel has first been silent for `durationMs`, assuming no further posts. */
async function firstSilence(run: EffectContext, watch: Watch, since: number, durationMs: number): Promise<number> {
  for (let at = since + durationMs; ;) {
    const entry = await nextMatch(run.host.store.nc, watch);
    if (entry === undefined || entry.timeMs > at) return at;
    watch.after = entry.seq;
    at = Math.max(at, entry.timeMs + durationMs);
  }
}

/**
 * Watches the row that reserves the agent's name. A run never reuses a name, so that row tracks this one agent, and the
 * reason is never the standard's `superseded`.
 */
async function observeDown({ host, admission, row }: EffectContext, agent: string): Promise<Observation> {
  const watch = watchRows(host.store.records, nameKey(admission.identity.owner, agent), 0);
  const entry = await leaderLast(host.store.nc, watch.stream, watch.filter);
  const state = entry && NameRow.parse(parseJson(entry.data)).state;
  if (entry !== undefined && (state === "draining" || state === "released"))
    return { result: { agent, ...(row.revision ? { reason: "lapsed" } : {}), at: entry.timeMs } };
  return { watches: [{ ...watch, after: entry?.seq ?? 0 }] };
}

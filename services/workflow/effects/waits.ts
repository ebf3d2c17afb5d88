/**
 * `sleep` and `wait`.
 *
 * Invariant: a wait's start position and deadline are recorded with its pending step, and its result depends only on
 * the journal and on stored messages. It is therefore the same whenever, and on whichever host, the run is loaded.
 */
import { z } from "zod";
import { leaderLast } from "../../../shared/broker/storage/leader.ts";
import type { EffectRequest } from "../../../shared/language/types.ts";
import { canonicalDigest } from "../../../shared/protocol/base/canonical.ts";
import { concreteChannel } from "../../../shared/protocol/base/channels.ts";
import { parseJson } from "../../../shared/protocol/base/json.ts";
import { spaceNames } from "../../../shared/protocol/base/names.ts";
import { spaceSubjects } from "../../../shared/protocol/base/subjects.ts";
import { type CotalMessage, readDelivery } from "../../../shared/protocol/chat/message.ts";
import { NameRow, nameKey } from "../../../shared/protocol/ledger/agent-rows.ts";
import { runActor } from "../../../shared/protocol/ledger/run-rows.ts";
import type { Wake, Watch } from "../../../shared/protocol/run/rows.ts";
import { type ChannelAccess, checkAdmission } from "../driver/admission.ts";
import { chainOf } from "../store/chains.ts";
import { nextMatch, textOf } from "../store/watcher.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import {
  areConcurrent,
  branchCursor,
  inheritedPosts,
  isTaken,
  lastPost,
  parentOf,
  queueCursor,
} from "./post-cursors.ts";
import { channelDenied } from "./post.ts";

/** Longer posts are cut, so that a peer cannot make a step's result too large. */
const MAX_TEXT_CHARACTERS = 32_768;

/**
 * Recorded as the `external` of a wait, turn or ask. `after` is the chat stream's sequence after which posts count.
 * `agent` is the agent that was prompted, or whose reply is awaited. For `skip` and `queue`, see `post-cursors.ts`.
 */
const Position = z.object({
  after: z.int(),
  agent: z.string().optional(),
  skip: z.array(z.int()).optional(),
  queue: z.string().optional(),
});

/** The awaited event and its time or, if it has not happened, when to check again. */
type Observation =
  | { readonly result: { readonly at: number; readonly [field: string]: unknown }; readonly matched?: number }
  | Wake;

/** By loaded run, the request id of the wait that has found a post but may not be in the journal yet. */
const claims = new WeakMap<object, Map<string, string>>();

const checkSleep = async ({ host }: EffectContext, { dueAt = 0 }: EffectRequest<"sleep">): Promise<Progress> =>
  host.now() >= dueAt ? succeeded(null, dueAt) : waiting({ at: dueAt });

export const sleep: Effect<"sleep"> = { advance: checkSleep, peek: checkSleep };

export const wait: Effect<"wait"> = {
  prepare: async (run, { key, input: { event, since } }) => {
    if (event.event === "idle" || event.event === "down") return { after: await chatPosition(run) };
    await (await run.journal()).flush();
    if (since !== undefined) {
      const queue = canonicalDigest(event).slice(-16);
      return { queue, ...(await queueCursor(run, queue)) };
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
  if ("result" in seen && seen.result.at <= dueAt) {
    const { result, matched } = seen;
    const external = matched !== undefined && { external: { ...(request.external as object), matched } };
    return { ...succeeded(result, Math.max(startedAt, result.at)), ...external };
  }
  if ("result" in seen || now >= dueAt) return succeeded(null, dueAt);
  return waiting({ ...seen, at: seen.at === undefined ? request.dueAt : Math.min(seen.at, dueAt) });
}

async function observe(run: EffectContext, request: EffectRequest<"wait">, now: number): Promise<Observation> {
  const { event } = request.input;
  const { space, identity } = run.admission;
  const access = await checkAdmission(run.host.store, run.admission);
  // An empty `post` selects every valid channel post.
  const posts = { stream: spaceNames(space).chat, after: Position.parse(request.external).after, post: {} };
  if ("agent" in event) {
    if (event.event === "down") return observeDown(run, event.agent);
    const filter = spaceSubjects(space).chatGrant({ owner: identity.owner, actor: event.agent }, ">");
    return observePost(run, request, { ...posts, filter }, access);
  }
  const channel = concreteChannel(event.channel);
  if (!access.mayRead(channel)) throw channelDenied("read", channel);
  const watch: Watch = { ...posts, filter: spaceSubjects(space).chatRead(channel) };
  if (event.event === "idle") {
    const at = await firstSilence(run, watch, request.startedAt, event.duration);
    return at <= now ? { result: { channel, at } } : { at };
  }
  // Anyone can choose a display name, so a bare name means an actor of the run's own owner.
  const from = event.from === undefined || event.from.includes(".") ? event.from : `${identity.owner}.${event.from}`;
  return observePost(run, request, { ...watch, post: { from, contains: event.matches } }, access);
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
    const text = textOf(message).slice(0, MAX_TEXT_CHARACTERS).toWellFormed();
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
  const watch = host.store.records.watch(nameKey(admission.identity.owner, agent), 0);
  const entry = await leaderLast(host.store.nc, watch.stream, watch.filter);
  const state = entry && NameRow.parse(parseJson(entry.data)).state;
  if (entry !== undefined && (state === "draining" || state === "released"))
    return { result: { agent, ...(row.revision ? { reason: "lapsed" } : {}), at: entry.timeMs } };
  return { watches: [{ ...watch, after: entry?.seq ?? 0 }] };
}

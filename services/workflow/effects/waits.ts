/**
 * `sleep` and `wait`.
 *
 * Invariant: a wait's start position and deadline are recorded with its pending step, and its result depends only on
 * them and on stored messages. It is therefore the same whenever, and on whichever host, the run is loaded.
 */
import { z } from "zod";
import { leaderLast } from "../../../shared/broker/storage/leader.ts";
import { streamState } from "../../../shared/broker/streams/ensure.ts";
import type { EffectRequest } from "../../../shared/language/types.ts";
import { concreteChannel } from "../../../shared/protocol/base/channels.ts";
import { parseJson } from "../../../shared/protocol/base/json.ts";
import { spaceNames } from "../../../shared/protocol/base/names.ts";
import { spaceSubjects } from "../../../shared/protocol/base/subjects.ts";
import { readDelivery } from "../../../shared/protocol/chat/message.ts";
import { NameRow, nameKey } from "../../../shared/protocol/ledger/agent-rows.ts";
import type { Wake, Watch } from "../../../shared/protocol/run/rows.ts";
import { type ChannelAccess, checkAdmission } from "../driver/admission.ts";
import { nextMatch, textOf } from "../store/watcher.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import { channelDenied } from "./post.ts";

/** Longer posts are cut, so that a peer cannot make a step's result too large. */
const MAX_TEXT_CHARACTERS = 32_768;

/**
 * Recorded as the `external` of a wait, turn or ask. `after` is the chat stream's sequence after which posts count.
 * `agent` is the agent that was prompted, or whose reply is awaited.
 */
const Position = z.object({ after: z.int(), agent: z.string().optional() });

/** The awaited event and its time or, if it has not happened, when to check again. */
type Observation = { readonly result: { readonly at: number; readonly [field: string]: unknown } } | Wake;

const checkSleep = async ({ host }: EffectContext, { dueAt = 0 }: EffectRequest<"sleep">): Promise<Progress> =>
  host.now() >= dueAt ? succeeded(null, dueAt) : waiting({ at: dueAt });

export const sleep: Effect<"sleep"> = { advance: checkSleep, peek: checkSleep };

export const wait: Effect<"wait"> = {
  prepare: async (run, { input: { event } }) => {
    if (event.event !== "replied") return { after: await chatPosition(run) };
    // An agent usually replies during its turn, so the first wait after a turn counts from that turn's start.
    const latest = run.entries.findLast(({ external }) => Position.safeParse(external).data?.agent === event.agent);
    const isAfterTurn = latest !== undefined && latest.kind !== "wait";
    return { agent: event.agent, after: isAfterTurn ? Position.parse(latest.external).after : await chatPosition(run) };
  },
  advance: checkWait,
  peek: checkWait,
};

export const chatPosition = async ({ host: { store } }: EffectContext): Promise<number> =>
  (await streamState(store.nc, spaceNames(store.space).chat)).lastSeq;

async function checkWait(run: EffectContext, request: EffectRequest<"wait">): Promise<Progress> {
  const { dueAt = Infinity, startedAt } = request;
  // Read the clock first: a message stored before this time is certain to be found.
  const now = run.host.now();
  const seen = await observe(run, request, now);
  if ("result" in seen && seen.result.at <= dueAt) return succeeded(seen.result, Math.max(startedAt, seen.result.at));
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
    return observePost(run, { ...posts, filter }, access);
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
  return observePost(run, { ...watch, post: { from, contains: event.matches } }, access);
}

async function observePost(run: EffectContext, watch: Watch, access: ChannelAccess): Promise<Observation> {
  for (;;) {
    const entry = await nextMatch(run.host.store.nc, watch);
    if (entry === undefined) return { watches: [watch] };
    watch.after = entry.seq;
    const read = readDelivery(entry.subject, entry.data);
    if (!read.ok || !access.mayRead(read.delivery.target)) continue;
    const { subject, target: channel, message } = read.delivery;
    const from = subject.owner === run.admission.identity.owner ? subject.actor : subject.sender;
    const text = textOf(message).slice(0, MAX_TEXT_CHARACTERS).toWellFormed();
    return { result: { from, text, channel, at: entry.timeMs } };
  }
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

/** Watches the row that reserves the agent's name. A run never reuses a name, so that row tracks this one agent. */
async function observeDown({ host, admission }: EffectContext, agent: string): Promise<Observation> {
  const watch = host.store.records.watch(nameKey(admission.identity.owner, agent), 0);
  const entry = await leaderLast(host.store.nc, watch.stream, watch.filter);
  const state = entry && NameRow.parse(parseJson(entry.data)).state;
  if (entry !== undefined && (state === "draining" || state === "released"))
    return { result: { agent, at: entry.timeMs } };
  return { watches: [{ ...watch, after: entry?.seq ?? 0 }] };
}

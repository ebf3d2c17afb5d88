/**
 * Finds the inboxes that nobody has been able to read for a while, and puts them to sleep. It lists consumers, so its
 * cost follows the inboxes that are awake. Only the primary runs it, but two sweeps at once would do no harm.
 *
 * The sweep also runs while sleeping is turned off, because inboxes may have fallen asleep earlier. It then deletes only
 * the consumers that prevent such an inbox from waking.
 */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { consumerDefinition } from "../../../shared/core/broker/consumers/durable-state.ts";
import { consumerNames } from "../../../shared/core/broker/consumers/list.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/identity/keys/bearer.ts";
import { ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { InboxRow, type SleepingInbox, inboxKey } from "../../../shared/identity/rows/inboxes.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { INBOX_PARTS, inboxConsumer, inboxOwnerOf } from "../../../shared/messaging/server/inbox-state.ts";
import { brokerTimeMs } from "./dependencies.ts";
import { type SleepDeps, putToSleep, removeRetiredInbox } from "./sleep.ts";
import { hasMisplacedConsumer } from "./wake.ts";

export type SweepDeps = SleepDeps & {
  /** How long after its last token has expired an inbox sleeps. 0 turns sleeping off. */
  readonly idleSeconds: number;
  /** In a static space, only managed agents use tokens. The others connect with a file, at any time. */
  readonly isStatic: boolean;
};

/** The default in a cluster. On one broker an idle consumer costs too little to be worth deleting. */
export const DEFAULT_IDLE_SECONDS = 3600;
/** Covers the difference between the clocks of the cluster's servers, each of which expires its own connections. */
export const MIN_IDLE_SECONDS = 10;

const MAX_INTERVAL_MS = 60_000;
/** A consumer younger than this may belong to a wake that is still running. */
const MAX_WAKE_MS = 120_000;
const CONCURRENCY = 4;
/** Covers the difference between the clocks of this process and of an edge that has issued a token. */
const CLOCK_SKEW_SECONDS = 120;

export function startInboxSweep(deps: SweepDeps): { readonly stop: () => Promise<void> } {
  const stopping = new AbortController();
  const { signal } = stopping;
  const halfIdleMs = deps.idleSeconds === 0 ? Infinity : (deps.idleSeconds * 1000) / 2;
  const delay = pollInterval(Math.min(MAX_INTERVAL_MS, halfIdleMs));
  const onError = (cause: unknown): void => deps.onEvent({ kind: "failed", cause });
  const ended = repeat({ delay, signal, onError }, () => sweepInboxes(deps, signal));
  return {
    stop: async () => {
      stopping.abort();
      await ended;
    },
  };
}

/** One pass. The failure of one inbox is reported, and does not stop the others. */
export async function sweepInboxes(deps: SweepDeps, signal?: AbortSignal): Promise<void> {
  const isSleepOff = deps.idleSeconds === 0;
  if (isSleepOff && !(await hasInboxRows(deps))) return;
  const owners = await ownersWithConsumers(deps);
  if (owners.length === 0) return;
  const nowMs = await brokerTimeMs(deps);
  await mapConcurrent(owners, CONCURRENCY, async (owner) => {
    if (signal?.aborted === true) return;
    const checked = isSleepOff ? unblockWakeUp(deps, owner) : checkInbox(deps, owner, nowMs);
    await checked.catch((cause: unknown) => deps.onEvent({ kind: "failed", cause }));
  });
}

/** A space in which sleeping has always been off has no such rows, so its sweep costs only this request. */
async function hasInboxRows(deps: SweepDeps): Promise<boolean> {
  const { rows } = await bucketOf(deps, "records").page({ filter: recordFilter("inbox"), limit: 1, via: "leader" });
  return rows.length > 0;
}

async function unblockWakeUp(deps: SweepDeps, owner: Caller): Promise<void> {
  const row = await bucketOf(deps, "records").read(inboxKey(owner.uid), InboxRow);
  if (row?.value.state !== "asleep") return;
  if (await hasMisplacedConsumer(deps, owner, row.value)) await putToSleep(deps, owner, row);
}

async function ownersWithConsumers({ store, space }: SweepDeps): Promise<Caller[]> {
  const owners = new Map<string, Caller>();
  for (const part of INBOX_PARTS) {
    for await (const name of consumerNames(store, spaceNames(space)[part])) {
      const owner = inboxOwnerOf(name);
      if (owner !== undefined) owners.set(owner.uid, owner);
    }
  }
  return [...owners.values()];
}

async function checkInbox(deps: SweepDeps, owner: Caller, nowMs: number): Promise<void> {
  const row = await bucketOf(deps, "records").read(inboxKey(owner.uid), InboxRow);
  if (row === undefined) return checkNewInbox(deps, owner);
  // Unless it is waking, the consumers of a sleeping inbox were left by an interrupted deletion or wake-up.
  const { value } = row;
  const isDue =
    value.state === "awake"
      ? value.usableUntil <= nowMs / 1000 - deps.idleSeconds
      : !(await isWaking(deps, owner, value, nowMs));
  if (isDue) await putToSleep(deps, owner, row);
}

/** With a server missing, a new consumer can need seconds to elect a leader. Deleting it would restart the wake-up. */
async function isWaking(deps: SweepDeps, owner: Caller, inbox: SleepingInbox, nowMs: number): Promise<boolean> {
  for (const part of INBOX_PARTS) {
    const { stream, name } = inboxConsumer(deps.space, owner, part);
    const info = await consumerDefinition(deps.store, stream, name);
    if (info === undefined) continue;
    const isNew = nowMs - Date.parse(info.created) < MAX_WAKE_MS;
    if (!isNew || info.config.opt_start_seq !== inbox[part].next) return false;
  }
  return true;
}

async function checkNewInbox(deps: SweepDeps, owner: Caller): Promise<void> {
  const readList = await bucketOf(deps, "acl").get(ledgerKey.acl(owner.principal, owner.uid));
  // An activation creates the consumers before the read list.
  if (readList === undefined) return;
  if (readList.deleted) return removeRetiredInbox(deps, owner);
  // A chat session has no actor row, and is retired when it ends.
  const actor = (await bucketOf(deps, "auth").read(actorKey.actor(owner.principal), ActorRow))?.value;
  if (actor?.lifecycleUid !== owner.uid || (deps.isStatic && actor.kind !== "managed")) return;
  const awake: InboxRow = { v: 1, state: "awake", usableUntil: nowSeconds() + MAX_BEARER_SECONDS + CLOCK_SKEW_SECONDS };
  await bucketOf(deps, "records").tryPut(inboxKey(owner.uid), awake, { ifRevision: undefined });
}

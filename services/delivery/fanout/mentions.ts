/**
 * Resolves the mentions in a live channel post (§4). Names come from the ledger; presence only breaks ties.
 *
 * Invariants
 * 1. A name shared by several lifecycles resolves only if exactly one of them is online. A person always
 *    gets the mentions of their name, so that nobody can divert them by naming an actor after the person.
 * 2. Every name is resolved. Only a shared name costs a request, and the size of a post limits the rest of the work.
 * 3. A mentioned lifecycle's read list must cover the channel.
 * 4. Presence is read at most once per lifecycle and page of posts, so a flood of mentions cannot stall fan-out.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import pLimit from "p-limit";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { defaultAgentName } from "../../../shared/core/contract/agent-names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { readPresence } from "../../../shared/messaging/contract/presence.ts";
import { groupOf, parseLifecycle } from "../../../shared/messaging/rows.ts";
import { type Post, type Target, sortTargets, targetOf } from "./copies.ts";
import type { MemberCache } from "./member-cache.ts";
import { PERSON_ACTOR } from "../../../shared/identity/contract/people.ts";

const CONCURRENT_NAMES = 16;
/** Passed as the current time, so that no record counts as stale. */
const IGNORE_AGE = 0;
/** A name shared by more lifecycles than this is not resolved. */
const MAX_CANDIDATES = 16;

export type PresenceCache = {
  readonly isLive: (lifecycle: string) => Promise<boolean>;
  /** Clears the cache. Called before each page of posts. */
  readonly forget: () => void;
};

export function createPresenceCache(nc: NatsConnection, space: string, onMalformed: () => void): PresenceCache {
  const cache = new Map<string, Promise<boolean>>();
  return {
    isLive: (lifecycle) => {
      const result = cache.get(lifecycle) ?? isLive(nc, space, lifecycle, onMalformed);
      cache.set(lifecycle, result);
      return result;
    },
    forget: () => cache.clear(),
  };
}

export type MentionDeps = {
  readonly space: string;
  /** This writer's member group. `groups` is the number of groups. */
  readonly group: number;
  readonly groups: number;
  /** The fan-out writer's in-memory copy of memberships, read lists and names. */
  readonly memberCache: MemberCache;
  readonly presence: PresenceCache;
  /** Called with the number of a post's names that are unknown or ambiguous, if any. */
  readonly onUnresolved: (count: number) => void;
};

/** Returns the mentioned lifecycles in this member group that should get a copy, sorted. */
export async function mentionTargets(deps: MentionDeps, { message, channel }: Post): Promise<Target[]> {
  const { space, group, groups, memberCache, onUnresolved } = deps;
  const names = [...new Set((message.mentions ?? []).map((name) => name.toLowerCase()))];
  const known = names.map((name) => candidatesFor(memberCache, name)).filter(({ size }) => size > 0);
  const chosen = await pLimit(CONCURRENT_NAMES).map(known, (candidates) => chooseOne(deps.presence, [...candidates]));
  const resolved = chosen.filter((lifecycle) => lifecycle !== undefined);
  if (resolved.length < names.length) onUnresolved(names.length - resolved.length);
  const found = new Set<string>();
  const people = names
    .flatMap((name) => (name === PERSON_ACTOR ? [] : [...memberCache.named(name)]))
    .filter((lifecycle) => parseLifecycle(lifecycle)?.principal.actor === PERSON_ACTOR);
  for (const lifecycle of [...resolved, ...people]) {
    if (groupOf(lifecycle, groups) === group && memberCache.mayJoin(lifecycle, channel)) found.add(lifecycle);
  }
  return sortTargets([...found].map((lifecycle) => targetOf(space, lifecycle)));
}

function candidatesFor(memberCache: MemberCache, name: string): ReadonlySet<string> {
  const exact = memberCache.named(name);
  return exact.size > 0 ? exact : memberCache.named(defaultAgentName(name));
}

async function chooseOne(presence: PresenceCache, candidates: readonly string[]): Promise<string | undefined> {
  if (candidates.length <= 1) return candidates[0];
  if (candidates.length > MAX_CANDIDATES) return undefined;
  const live = await Promise.all(candidates.map(presence.isLive));
  const [only, ...more] = candidates.filter((_, at) => live[at] === true);
  return more.length === 0 ? only : undefined;
}

/** The broker expires presence records by its own clock, so their age is not checked here (§6). */
async function isLive(nc: NatsConnection, space: string, lifecycle: string, onMalformed: () => void): Promise<boolean> {
  const parsed = parseLifecycle(lifecycle);
  if (parsed === undefined) return false;
  const key = dotForm(parsed.principal);
  const row = await bucketOf({ store: nc, space }, "presence").get(key);
  if (row === undefined || row.deleted) return false;
  const read = readPresence(key, row.value, IGNORE_AGE);
  if (!read.ok) onMalformed();
  return read.ok && read.entry.live;
}

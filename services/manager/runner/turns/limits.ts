/** Limits on turns per hour and tokens per day, over sliding windows that survive a restart. */
import { LRUCache } from "lru-cache";
import { type Persona, DEFAULT_TURNS_PER_HOUR } from "../../../../shared/agents/files/persona.ts";
import type { StoredState, Usage } from "../store.ts";

const HOUR_MS = 3_600_000;
const BUCKETS_PER_WINDOW = 60;
/** More turns for one request or run can be a loop among agents. */
export const UNCOUNTED_TURNS = 20;

const turnsByPurpose = new LRUCache<string, number>({ max: 10_000 });

type Counters = Pick<StoredState, "turns" | "tokens">;
type Limits = Pick<Persona, "agent" | "maxTurnsPerHour" | "maxTokensPerDay">;

/**
 * Call once for each turn. A persona's own `maxTurnsPerHour` counts them all. The default only guards against loops, so it
 * leaves out the first turns for each `purpose`, which names a caller's request or run.
 */
export function isCounted({ maxTurnsPerHour }: Limits, purpose: string | undefined): boolean {
  if (maxTurnsPerHour !== undefined || purpose === undefined) return true;
  const turns = (turnsByPurpose.get(purpose) ?? 0) + 1;
  turnsByPurpose.set(purpose, turns);
  return turns > UNCOUNTED_TURNS;
}

export function countTurn(counters: Counters, tokens: number, now: number): void {
  counters.turns = add(counters.turns, 1, HOUR_MS, now);
  countTokens(counters, tokens, now);
}

export function countTokens(counters: Counters, tokens: number, now: number): void {
  counters.tokens = add(counters.tokens, tokens, 24 * HOUR_MS, now);
}

function add(usage: Usage, amount: number, windowMs: number, now: number): Usage {
  const bucketMs = windowMs / BUCKETS_PER_WINDOW;
  const expiresAt = Math.ceil((now + windowMs) / bucketMs) * bucketMs;
  const buckets = new Map(usage.filter(([end]) => end > now));
  return [...buckets.set(expiresAt, (buckets.get(expiresAt) ?? 0) + amount)];
}

/** Returns the limit that has been reached, if any, and when to check again. */
export function reachedLimit(
  limits: Limits,
  counters: Counters,
  now: number,
): { reason: string; until: number } | undefined {
  const maxTurns = limits.maxTurnsPerHour ?? (limits.agent === "scripted" ? Infinity : DEFAULT_TURNS_PER_HOUR);
  for (const [field, limit, usage] of [
    ["maxTurnsPerHour", maxTurns, counters.turns],
    ["maxTokensPerDay", limits.maxTokensPerDay ?? Infinity, counters.tokens],
  ] as const) {
    const current = usage.filter(([end]) => end > now);
    const used = current.reduce((sum, [, amount]) => sum + amount, 0);
    if (used >= limit) return { reason: `reached ${field} (${limit})`, until: current[0]?.[0] ?? now };
  }
  return undefined;
}

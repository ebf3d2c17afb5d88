/** Limits on turns per hour and tokens per day, over sliding windows that survive a restart. */
import { type Persona, DEFAULT_TURNS_PER_HOUR } from "../../../../shared/agents/files/persona.ts";
import type { StoredState, Usage } from "../store.ts";

const HOUR_MS = 3_600_000;
const BUCKETS_PER_WINDOW = 60;

type Counters = Pick<StoredState, "turns" | "tokens">;
type Limits = Pick<Persona, "agent" | "maxTurnsPerHour" | "maxTokensPerDay">;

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

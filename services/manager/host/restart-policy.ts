/** An agent's restart limits and recent crashes. `supervisor.ts` retires an agent that exceeds the limits (§13.6). */
import type { Persona } from "../../../shared/agents/files/persona.ts";
import type { SpawnArgs } from "../../../shared/agents/contract/manager-shapes.ts";

export type RestartPolicy = { readonly maxRestarts: number; readonly windowMs: number };
/** `launch` numbers the process that crashed. */
export type Crash = { readonly launch: number; readonly at: number };

export function restartPolicy(persona: Persona["supervise"], spawn: SpawnArgs["supervise"]): RestartPolicy {
  const limits = typeof persona === "object" ? persona : {};
  return {
    maxRestarts: spawn?.maxRestarts ?? limits.maxRestarts ?? (persona === false ? 0 : 3),
    windowMs: spawn?.restartWindowMs ?? limits.restartWindow ?? 60_000,
  };
}

/** Without `supervise`, a failed start is retried for as long as it takes, and never retires the agent. */
export const countsFailedStarts = (persona: Persona["supervise"], spawn: SpawnArgs["supervise"]): boolean =>
  persona !== undefined || spawn !== undefined;

/** Returns the crashes within the window. Each process counts once, and setting the clock back forgets no crash. */
export function addCrash(history: readonly Crash[], crash: Crash, { windowMs }: RestartPolicy): Crash[] {
  if (history.some(({ launch }) => launch === crash.launch)) return [...history];
  const at = Math.max(crash.at, history.at(-1)?.at ?? 0);
  return [...history.filter((earlier) => at - earlier.at < windowMs), { launch: crash.launch, at }];
}

/** Finds the managers whose agents and tasks cannot continue. The invariant of `events.ts` applies. */
import type { StatusAnswer } from "../../../shared/agents/contract/manager-shapes.ts";
import { MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import type { Event } from "./events.ts";
import type { Observation } from "./outbox.ts";

const CHECK_MS = pollInterval(60_000);
/** A restart, or a short outage of the forge, needs nobody. */
const STUCK_AFTER_MS = pollInterval(120_000);
const KEY_PREFIX = "stuck-manager/";

const PROBLEMS = {
  silent: "does not answer, so its agents get no turns",
  disk: "is short of disk space, so new tasks wait",
  forge: "has a problem with its forge",
  takeover: "cannot take over a lost manager's task",
};

/** The returned function may be called often. It asks the managers once a minute. */
export function stuckManagerFinder(): (call: Call) => Promise<Observation> {
  let checkedAt = -Infinity;
  let firstSeenAt = new Map<string, number>();
  return async (call) => {
    const now = performance.now();
    if (now - checkedAt < CHECK_MS) return { events: [], isOver: () => false };
    checkedAt = now;
    const found = eventsOf(await callBuiltin(call, MANAGER_CLUSTER, "status", {}));
    firstSeenAt = new Map(found.map(({ key }) => [key, firstSeenAt.get(key) ?? now]));
    return {
      events: found.filter(({ key }) => now - (firstSeenAt.get(key) ?? now) >= STUCK_AFTER_MS),
      isOver: (key) => key.startsWith(KEY_PREFIX) && !firstSeenAt.has(key),
    };
  };
}

function eventsOf({ managers, unreachable }: StatusAnswer): Event[] {
  const events = unreachable.map((manager) => stuckManagerEvent(manager, "silent"));
  for (const { instanceId, diskProblems, forgeProblems, takeoverProblems } of managers) {
    if (diskProblems !== undefined) events.push(stuckManagerEvent(instanceId, "disk"));
    if (forgeProblems !== undefined) events.push(stuckManagerEvent(instanceId, "forge"));
    if (takeoverProblems !== undefined) events.push(stuckManagerEvent(instanceId, "takeover"));
  }
  return events;
}

function stuckManagerEvent(manager: string, reason: keyof typeof PROBLEMS): Event {
  return {
    type: "manager.stuck",
    key: `${KEY_PREFIX}${manager}/${reason}`,
    at: Date.now(),
    summary: `The manager ${manager} ${PROBLEMS[reason]}.`,
    command: "doctor",
    path: "/agents",
    data: { manager, reason },
  };
}

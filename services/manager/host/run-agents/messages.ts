/** Finds the agents on automatic standby that have messages. It polls, so that they need no connection. */
import { actorOf } from "../../../../shared/agents/contract/substitute-actor.ts";
import {
  MAX_UNREAD_INBOXES,
  type MemberPending,
  type Tier,
} from "../../../../shared/messaging/contract/delivery-status-shapes.ts";
import type { Agent } from "../agent.ts";
import type { HostedAgents } from "../agents.ts";
import type { HostContext } from "../context.ts";
import { EXPIRY_MS, REPAIR_MS } from "../maintenance.ts";
import { endStandby, isOnStandby, requestWake } from "../standby.ts";

/** What the inbox had during the standby that followed the agent's launch number `launches`. */
type Count = {
  readonly launches: number;
  readonly version: string;
  readonly at: number;
  readonly member: MemberPending | undefined;
};

/** Returns a task to repeat. Each call asks about one batch of agents, so that many agents cause no more load. */
export function messagePoll({ unread }: HostContext, hosted: HostedAgents): () => Promise<void> {
  const counts = new WeakMap<Agent, Count>();
  const countOf = (agent: Agent): Count | undefined =>
    counts.get(agent)?.launches === agent.record.launches ? counts.get(agent) : undefined;
  return async () => {
    const oldestFirst = hosted
      .all()
      .filter(wakesForMessages)
      .toSorted((a, b) => (countOf(a)?.at ?? 0) - (countOf(b)?.at ?? 0));
    const [first] = oldestFirst;
    if (first === undefined) return;
    const batch = new Map(oldestFirst.slice(0, MAX_UNREAD_INBOXES).map((agent) => [agent, agent.record]));
    const oldest = countOf(first);
    // A role request that another holder takes or returns does not change the version.
    const maxAgeMs = oldestFirst.some(({ record }) => record.persona.role !== undefined) ? REPAIR_MS : EXPIRY_MS;
    const unlessVersion = oldest !== undefined && performance.now() - oldest.at < maxAgeMs ? oldest.version : undefined;
    const inboxes = [...batch.values()].map((record) => ({
      owner: record.owner,
      actor: actorOf(record),
      uid: record.uids.at(-1) ?? "",
    }));
    const { version, members } = await unread({ inboxes, unlessVersion });
    for (const [agent, { launches, uids }] of members === undefined ? [] : batch) {
      const member = members?.find(({ uid }) => uid === uids.at(-1));
      counts.set(agent, { launches, version, member, at: performance.now() });
    }

    // One holder of a role is enough.
    const servedRoles = new Set(
      hosted
        .all()
        .filter(takesRequests)
        .map(({ record }) => record.persona.role),
    );
    for (const agent of hosted.all().filter(wakesForMessages)) {
      const { persona, automaticStandby } = agent.record;
      const member = countOf(agent)?.member;
      if (unreadIn(member, "dm") > 0 || unreadIn(member, "durable") > (automaticStandby?.quietPosts ?? 0))
        requestWake(agent);
      else if (unreadIn(member, "role") > 0) {
        if (!servedRoles.has(persona.role)) requestWake(agent);
        servedRoles.add(persona.role);
      }
      // At once, because it would otherwise be reported as waiting for a slot on a manager that has one.
      endStandby(agent, hosted.slots);
    }
  };
}

/** An agent that is still stopping may not have returned or acknowledged its messages yet. */
const wakesForMessages = ({ record, process }: Agent): boolean =>
  isOnStandby(record) &&
  record.automaticStandby !== undefined &&
  record.suspension === undefined &&
  record.end === undefined &&
  process === undefined;

const takesRequests = ({ record, process, readyRunner }: Agent): boolean =>
  record.standby === "ending" || process?.isReady === false || readyRunner?.status().state === "idle";

function unreadIn(member: MemberPending | undefined, tier: Tier): number {
  const found = member?.tiers.find((each) => each.tier === tier);
  // A message that was returned to the broker still counts as `handed`.
  return found?.state === "known" ? found.waiting + found.handed : 0;
}

/**
 * Switches an agent to its next persona when its runner reports that the provider's quota has ended. The agent keeps its
 * identity and directory, and so its inbox, worktree and unfinished turns.
 *
 * Invariant: a switch and the restart that applies it are one write, so a crash can neither lose nor repeat it.
 */
import type { Runner } from "../runner/control/handle.ts";
import type { Fallback } from "./agent-files.ts";
import type { Agent } from "./agent.ts";
import { leave, nameAt, nextPosition } from "./fallback.ts";

export function switchWhenQuotaEnds(agent: Agent, runner: Runner): void {
  const { log } = agent.context;
  runner.onStatus(({ needsFallback, state }) => {
    const { fallback, restart, end, name } = agent.record;
    if (fallback === undefined || agent.process?.runner !== runner || (restart ?? end) !== undefined) return;
    const { current: from, switches, isUntried } = fallback;
    try {
      if (isUntried === true && state !== "starting" && state !== "stopped") confirmSwitch(agent, fallback);
      const current = needsFallback === true ? nextPosition(fallback) : undefined;
      if (current === undefined) return;
      agent.save({
        fallback: { ...leave(fallback), current, from, switches: switches + 1, isUntried: true },
        restart: { fresh: false },
      });
    } catch (err) {
      // The runner reports it again when its next attempt fails.
      log.warn("Could not record a switch to a fallback", { agent: name, err });
    }
  });
}

function confirmSwitch(agent: Agent, fallback: Fallback): void {
  const { record, context } = agent;
  agent.save({ fallback: { ...fallback, isUntried: undefined, failure: undefined } });
  const [from, to] = [nameAt(record, fallback.from ?? 0), nameAt(record, fallback.current)];
  context.log.warn("An agent's quota ended; it continues with a fallback", { agent: record.name, from, to });
  context.telemetry.happened("fallback");
}

/**
 * Call when the agent's program could not start. If the agent was being switched, this chooses the next persona, or else
 * the one that it came from, and returns true.
 */
export function skipFailedFallback(agent: Agent, why: string): boolean {
  const { record, context } = agent;
  if (record.fallback?.isUntried !== true) return false;
  const name = nameAt(record, record.fallback.current);
  const left = { ...leave(record.fallback), failure: `its fallback ${name} could not start: ${why}` };
  const next = nextPosition(left);
  // With its earlier count of switches, the runner reopens its conversation.
  const back = { current: left.from ?? 0, from: undefined, switches: left.switches - 1, isUntried: undefined };
  agent.save({ fallback: { ...left, ...(next === undefined ? back : { current: next }) } });
  context.log.warn("An agent's fallback could not start", { agent: record.name, fallback: name });
  return true;
}

/**
 * Lets an agent finish its work before it is despawned.
 *
 * Invariants
 * 1. The drain is stored before the runner hears of it, so the next manager process continues it.
 * 2. A draining agent is never started again. If its runner stops, it ends, and its role's requests move.
 */
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { HostArgs } from "../host-api.ts";
import type { Drain } from "./agent-files.ts";
import type { Agent } from "./agent.ts";

/** A repeat can only shorten the time. */
export function beginDrain(agent: Agent, { by, reason, drainMs }: HostArgs<"drain">): void {
  const { end, drain } = agent.record;
  if (end !== undefined) return;
  const until = Math.min(Date.now() + drainMs, drain?.until ?? Infinity);
  agent.save({ drain: { by, reason, ...drain, until } });
}

/** Ends the agent when it has finished or its time is up. Returns earlier if the drain is changed or the space closes. */
export async function finishDrain(agent: Agent, drain: Drain): Promise<void> {
  const { process, context, record } = agent;
  const waiting = new AbortController();
  let isDrained = process === undefined || !record.hasBeenReady;
  if (!isDrained) {
    process?.runner.call("drain", {}, waiting.signal).then(
      () => {
        isDrained = true;
        agent.notify();
      },
      (thrown: unknown) => {
        // `unavailable` means that the runner is exiting.
        if (waiting.signal.aborted || toCotalError(thrown).code === ErrorCode.Unavailable) return;
        context.log.warn("Cannot drain an agent; it ends when its time is up", { agent: record.name, err: thrown });
      },
    );
  }
  const mustStop = (): boolean => agent.record.restart !== undefined || agent.record.standby === "on";
  const isOver = (): boolean => isDrained || process?.exit !== undefined || mustStop();
  const isChanged = (): boolean => agent.record.end !== undefined || agent.record.drain !== drain;
  await agent.until(() => isOver() || isChanged(), Math.max(0, drain.until - Date.now()));
  waiting.abort();
  if (context.closing.aborted || isChanged()) return;
  if (!isOver()) context.log.warn("An agent did not finish its work while it was drained", { agent: record.name });
  agent.end({ state: "stopped", by: drain.by, reason: drain.reason });
}

/**
 * Winds an agent down: it finishes what it has started, and leaves its role's other requests to other holders.
 *
 * Invariants
 * 1. A request that has not had a turn starts only after the delivery service has declined to move it.
 * 2. Nothing here is stored. If the runner stops, its manager retires the agent, which moves what is left.
 */
import { retry } from "../../../../shared/core/async/retry.ts";
import { handBack } from "../../../../shared/requests/client/hand-back.ts";
import { leaveRole } from "../../../../shared/sdk/session/role-controls.ts";
import type { Commands } from "../control/protocol.ts";
import type { Scheduler } from "../turns/scheduler.ts";
import type { Input } from "../store.ts";
import { traitsOf } from "../work/work.ts";
import type { TurnContext } from "../turns/context.ts";

/** The agent must be found idle twice in a row, so that its manager can fetch the result of a workflow's last turn. */
const CHECK_MS = 250;

export function drainControl(context: TurnContext, scheduler: Scheduler): Commands["drain"] {
  let draining: Promise<void> | undefined;
  return () => (draining ??= drain(context, scheduler));
}

async function drain(context: TurnContext, scheduler: Scheduler): Promise<void> {
  const { session, queue, parents, transcript, stopping } = context;
  transcript.add("runner", "Draining");
  /** The keys of the requests that this agent answers itself, and of those that the delivery service is asked about. */
  const kept = new Set(scheduler.running.all().flatMap(({ inputs }) => inputs.map(({ key }) => key)));
  const offered = new Set<string>();
  const mayMove = (input: Input): boolean => {
    const isRecorded = input.kind === "request" && traitsOf(input).isRecorded;
    const hasStarted = kept.has(input.key) || parents.of(input) !== undefined;
    return (isRecorded || input.kind === "role-request") && !hasStarted;
  };
  scheduler.beginDrain(mayMove);
  await leaveRole(session);

  const offer = async (input: Input): Promise<void> => {
    const { key, kind, from, request } = input;
    if (kind === "role-request") return queue.release([input]);
    offered.add(key);
    const outcome = await handBack(session.call, { id: request?.id ?? "", from: { id: from } });
    if (stopping.aborted) return;
    if (outcome === "released") {
      transcript.add("runner", `Left the request from ${from} to another holder of its role`);
      queue.finish([input]);
    } else {
      kept.add(key);
    }
    offered.delete(key);
    scheduler.reconsider();
  };
  const offerNew = (): void => {
    for (const input of queue.all()) if (mayMove(input) && !offered.has(input.key)) offer(input).catch(context.fail);
  };
  queue.on("added", offerNew);
  offerNew();

  let idleChecks = 0;
  await retry({ until: (count) => count >= 2, delay: CHECK_MS, signal: stopping }, () => {
    idleChecks = offered.size > 0 || scheduler.canFinishMore() ? 0 : idleChecks + 1;
    return idleChecks;
  });
}

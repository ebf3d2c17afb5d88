/**
 * Starts a space's state writer: the timer consumers and the reconciler. Returns the handlers of the commands that write
 * through the same connection: those for checkpoints, approvals, records and user-owned services.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { alignedDelay, pause, waitAtMost } from "../../shared/core/async/wait.ts";
import { type HandlerVerdict, type PulledMessage, drain } from "./drain.ts";
import type { ConsumerSpec } from "../../shared/core/broker/consumers/durables.ts";
import { deleteMessage } from "../../shared/core/broker/storage/delete.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { STATE_CLUSTER } from "../../shared/checkpoints/contract/commands.ts";
import { type HandlerTable, handlersOf } from "../../shared/endpoints/server/serve.ts";
import { type SpaceScope, stopSignal } from "../../shared/daemon/scope.ts";
import { recordCommand } from "./endpoints/record.ts";
import type { SpaceContext } from "./context.ts";
import { type CheckpointContext, approvalsCommand, checkpointCommand } from "./checkpoints/commands.ts";
import { reconcile } from "./checkpoints/reconciler.ts";
import { NO_TIMER_HOOKS, type TimerHooks } from "./checkpoints/telemetry.ts";
import { type TimerResult, handleFire, handleScheduleRequest } from "./checkpoints/timers.ts";
import { createWaitingList } from "./checkpoints/waiting.ts";
import { serviceHttpHandlers } from "./user-services/http/commands.ts";
import { serviceHandlers } from "./user-services/command.ts";
import { timerConsumers } from "./checkpoints/consumers.ts";

const STOP_MS = 500;
const RECONCILE_MS = pollInterval(5000);
/** A checkpoint that ends and is pruned between two passes stays in the waiting list until that is rebuilt. */
const REBUILD_MS = 3_600_000;

/** `store` is a connection with the `state-writer` profile. */
export function startStateWriter(
  scope: SpaceScope,
  space: SpaceContext,
  store: NatsConnection,
  hooks: TimerHooks = NO_TIMER_HOOKS,
): HandlerTable {
  const base = { ...space, store, writer: createWriter({ nc: store }) };
  const context = { ...base, waiting: createWaitingList(base), stopping: stopSignal(scope) };

  const consume = (spec: ConsumerSpec, run: (message: PulledMessage) => Promise<TimerResult>): void => {
    const handle = (message: PulledMessage): Promise<HandlerVerdict> => verdictOf(run(message), hooks);
    scope.onStop(drain({ nc: store, spec, handle, onFault: hooks.onFault }).stop);
  };
  // One consumer has the requests to schedule a checkpoint's timer, and the other has the timers that have fired.
  const { requests, fires } = timerConsumers(space.space);
  consume(fires, (message) => handleFire(context, message));
  consume(requests, async (message) => {
    const result = await handleScheduleRequest(context, message);
    // The stream has no age limit by default, so a handled request would otherwise stay forever.
    await deleteMessage(store, requests.stream, message.seq);
    return result;
  });
  void reconcileUntilStopped(context, hooks);
  scope.onStop(() => waitAtMost(space.commits.state.stop(), STOP_MS));

  const handlers = handlersOf(STATE_CLUSTER, {
    checkpoint: (args, { caller }) => checkpointCommand(context, caller, args),
    approvals: (args, { caller }) => approvalsCommand(context, caller, args),
    record: (args, { caller }) => recordCommand(context, caller, args),
  });
  return { ...handlers, ...serviceHandlers(space, context), ...serviceHttpHandlers(space, context) };
}

/** Returns `later`, which causes a redelivery, after an error or if the timer fired early by this process's clock. */
async function verdictOf(handling: Promise<TimerResult>, hooks: TimerHooks): Promise<HandlerVerdict> {
  try {
    const result = await handling;
    hooks.onTimer(result);
    return result === "early" ? "later" : "done";
  } catch (thrown) {
    hooks.onFault(thrown);
    return "later";
  }
}

/** A reconnect starts a full pass at once, because deadlines have passed and schedules may be lost. */
async function reconcileUntilStopped(context: CheckpointContext, hooks: TimerHooks): Promise<void> {
  const { store, stopping, waiting } = context;
  let wake = new AbortController();
  stopping.addEventListener("abort", () => wake.abort());
  void onReconnect(store, () => {
    waiting.invalidate();
    wake.abort();
  });
  const rebuilding = setInterval(waiting.invalidate, REBUILD_MS).unref();
  stopping.addEventListener("abort", () => clearInterval(rebuilding));
  const onFault = (thrown: unknown): void => {
    if (!stopping.aborted) hooks.onFault(thrown);
  };
  while (!stopping.aborted) {
    wake = new AbortController();
    await reconcile(context, waiting, hooks).catch(onFault);
    await context.commits.state.sweep().catch(onFault);
    await pause(alignedDelay(RECONCILE_MS), wake.signal);
  }
}

async function onReconnect(nc: NatsConnection, callback: () => void): Promise<void> {
  for await (const { type } of nc.status()) if (type === "reconnect") callback();
}

/**
 * Watches a running prompt for the persona's `turnTimeout` and `stallTimeout`, and for long tool calls. Each watch counts
 * checks instead of reading the clock, so that a machine's sleep does not count.
 */
import { TurnWarning } from "../../../../shared/agents/contract/turn-warnings.ts";
import { isModelAgent } from "../context.ts";
import type { LongToolCall } from "../control/protocol.ts";
import type { Activity, Driver, RunningCall } from "../drivers/driver.ts";
import type { Input } from "../store.ts";
import type { TurnContext } from "./context.ts";
import { stallMessage } from "./failure-policy.ts";

type WatchedTurn = {
  readonly inputs: readonly Input[];
  readonly thread: string | undefined;
  readonly isWaiting: boolean;
  readonly cancel: (why: "timed-out" | "stalled") => void;
};

export const DEFAULT_TIMEOUT_MS = 30 * 60_000;
const DEFAULT_STALL_MS = 10 * 60_000;
const CHECK_MS = 1000;
const MINUTE_MS = 60_000;

/** Returns the function that stops watching. */
export function watchTurn(
  context: TurnContext,
  { activity, runningCalls }: Driver,
  turn: WatchedTurn,
  isPrompting: () => boolean,
): () => void {
  const { launch, status, transcript, stopping, permissions } = context;
  const awaitsPerson = (): boolean =>
    turn.thread === undefined ? status.get().state === "waiting" : permissions.isWaiting(turn.thread);
  // That time does not count.
  const isWaiting = (): boolean => (isModelAgent(context) && turn.isWaiting) || awaitsPerson() || !isPrompting();
  const { stallTimeout = DEFAULT_STALL_MS, turnTimeout = DEFAULT_TIMEOUT_MS } = launch.persona;

  let remainingMs = turnTimeout;
  const stepMs = Math.min(remainingMs, CHECK_MS);
  const timer = setInterval(() => {
    if (!isWaiting() && (remainingMs -= stepMs) <= 0) turn.cancel("timed-out");
  }, stepMs);
  const stopStallWatch =
    activity &&
    watchForStall(stallTimeout, {
      activity,
      isWaiting,
      warn: (text) => {
        status.warn("stall", text);
        if (text !== undefined) transcript.add("runner", `Warning: ${text}`);
      },
      onStall: () => {
        status.count("stall");
        status.warn("turn", `${TurnWarning.Failed}: ${stallMessage(stallLimitOf(context))}`);
        turn.cancel("stalled");
      },
    });
  const stopCallWatch =
    runningCalls &&
    watchForLongCalls(context, {
      afterMs: Math.ceil(Math.min(stallTimeout, turnTimeout) / 2),
      keys: turn.inputs.map(({ key }) => key),
      runningCalls,
      isWaiting: () => isWaiting() || stopping.aborted,
    });

  return () => {
    stopCallWatch?.();
    stopStallWatch?.();
    clearInterval(timer);
  };
}

export const stallLimitOf = ({ launch }: TurnContext): string =>
  formatDuration(launch.persona.stallTimeout ?? DEFAULT_STALL_MS);

type StallWatch = {
  readonly activity: () => Activity;
  readonly isWaiting: () => boolean;
  /** Called with a warning after half of the time, and without one when the warning no longer applies. */
  readonly warn: (text: string | undefined) => void;
  readonly onStall: () => void;
};

function formatDuration(ms: number): string {
  if (ms % 60_000 === 0) return `${ms / 60_000}m`;
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`;
}

/** Notices an agent that reports nothing for too long. Its tool calls and a person's decisions may take any time. */
export function watchForStall(limitMs: number, { activity, isWaiting, warn, onStall }: StallWatch): () => void {
  const stepMs = Math.min(Math.ceil(limitMs / 4), CHECK_MS);
  let seen = activity().updates;
  let silentMs = 0;
  let hasWarned = false;
  const setWarning = (isDue: boolean): void => {
    if (isDue === hasWarned) return;
    hasWarned = isDue;
    const [half, limit] = [Math.floor(limitMs / 2), limitMs].map(formatDuration);
    warn(isDue ? `${TurnWarning.Silent} for over ${half}, and will be interrupted at ${limit}` : undefined);
  };
  const stop = (): void => {
    clearInterval(timer);
    setWarning(false);
  };
  const timer = setInterval(() => {
    const { updates, isInTool } = activity();
    silentMs = updates !== seen || isInTool || isWaiting() ? 0 : silentMs + stepMs;
    seen = updates;
    if (silentMs < limitMs) return setWarning(silentMs >= limitMs / 2);
    stop();
    onStall();
  }, stepMs);
  return stop;
}

type CallWatch = {
  /** The age from which a call is long. */
  readonly afterMs: number;
  /** The keys of the turn's inputs. */
  readonly keys: readonly string[];
  readonly runningCalls: () => readonly RunningCall[];
  readonly isWaiting: () => boolean;
};

/** Reports a tool call that may never end, such as `npm run dev`, to people and to the turn's retry. */
function watchForLongCalls(context: TurnContext, { afterMs, keys, runningCalls, isWaiting }: CallWatch): () => void {
  const { status, store, transcript, launch } = context;
  const stepMs = Math.min(afterMs, CHECK_MS);
  let ages = new Map<string, number>();

  const findLongCall = (): LongToolCall | undefined => {
    const calls = runningCalls();
    ages = new Map(calls.map(({ id }) => [id, (ages.get(id) ?? -stepMs) + stepMs]));
    // The newest one, because an older call may be a subagent that waits for it.
    const call = calls.findLast(({ id }) => (ages.get(id) ?? 0) >= afterMs);
    if (call === undefined) return undefined;
    const minutes = Math.floor((ages.get(call.id) ?? 0) / MINUTE_MS);
    const { title } = call;
    const ageMs = Math.max(afterMs, minutes * MINUTE_MS);
    const next = `cotal agent restart ${launch.access.name} ends it and repeats the turn`;
    return { title, ageMs, warning: `${TurnWarning.LongCall} for ${formatDuration(ageMs)}: ${title} (${next})` };
  };
  const timer = setInterval(() => {
    if (isWaiting()) return;
    const call = findLongCall();
    if (call?.title !== status.get().longToolCall?.title) {
      store.state.hungCall = call && { keys, title: call.title };
      store.save();
      if (call !== undefined) transcript.add("runner", `Warning: ${call.warning}`);
    }
    show(context, call);
  }, stepMs);
  return () => {
    clearInterval(timer);
    show(context, undefined);
  };
}

function show({ status }: TurnContext, call: LongToolCall | undefined): void {
  status.set({ longToolCall: call });
  status.warn("long-call", call?.warning);
}

/** Reports a tool call that may never end, such as `npm run dev`, to people and to the turn's retry. */
import { TurnWarning } from "../../../../shared/agents/contract/turn-warnings.ts";
import type { RunnerContext } from "../context.ts";
import type { LongToolCall } from "../control/protocol.ts";
import type { RunningCall } from "../drivers/driver.ts";
import { formatDuration } from "./stall.ts";
import type { Store } from "../store.ts";

const CHECK_MS = 1000;
const MINUTE_MS = 60_000;

type CallWatch = {
  /** The age from which a call is long. */
  readonly afterMs: number;
  /** The keys of the turn's inputs. */
  readonly keys: readonly string[];
  readonly runningCalls: () => readonly RunningCall[];
  readonly isWaiting: () => boolean;
};

/** Counts checks instead of reading the clock, as `watchForStall` does. Returns a function that stops it. */
export function watchForLongCalls(
  context: RunnerContext & { readonly store: Store },
  { afterMs, keys, runningCalls, isWaiting }: CallWatch,
): () => void {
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

function show({ status }: RunnerContext, call: LongToolCall | undefined): void {
  status.set({ longToolCall: call });
  status.warn("long-call", call?.warning);
}

/** Notices an agent that reports nothing for too long. Its tool calls and a person's decisions may take any time. */
import { TurnWarning } from "../../../../shared/agents/contract/turn-warnings.ts";
import type { Activity } from "../drivers/driver.ts";

export const DEFAULT_STALL_MS = 10 * 60_000;
const CHECK_MS = 1000;

export type StallWatch = {
  readonly activity: () => Activity;
  readonly isWaiting: () => boolean;
  /** Called with a warning after half of the time, and without one when the warning no longer applies. */
  readonly warn: (text: string | undefined) => void;
  readonly onStall: () => void;
};

export function formatDuration(ms: number): string {
  if (ms % 60_000 === 0) return `${ms / 60_000}m`;
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`;
}

/** Counts checks instead of reading the clock, so that a machine's sleep is no stall. Returns a function that stops it. */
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

/**
 * Decides how long to pause between rounds of pulls that fetch only duplicates.
 *
 * Each round makes the broker rewrite the durable's state file. The pause is normally a second. If rounds stay slow,
 * the broker is busy, and the pause grows so that sends and new messages get its time instead.
 */

/** Just under a second, so that pulling resumes on the pull loop's fourth timer tick. */
const MIN_PAUSE_MS = 950;
const MAX_PAUSE_MS = 4950;
/** Rounds should take about one percent of the time. */
const PAUSE_PER_ROUND_MS = 100;
/** Consecutive rounds with a backlog before the pause may grow. */
const STEADY_ROUNDS = 3;
/** After a larger round the pause stays short, to keep the backlog well below the per-member limit on copies. */
const MAX_ROUND_SIZE = 100;

export type DuplicateBackoff = {
  /** Returns the pause in milliseconds if this duplicate ends a round. */
  readonly onDuplicate: (backlog: number) => number | undefined;
  readonly reset: () => void;
};

export function createDuplicateBackoff(now: () => number): DuplicateBackoff {
  let [rounds, size, startedAt] = [0, 0, 0];
  return {
    onDuplicate: (backlog) => {
      if (size === 0) startedAt = now();
      size += 1;
      if (backlog > 0) return undefined;
      rounds = size > 1 && size <= MAX_ROUND_SIZE ? rounds + 1 : 0;
      size = 0;
      if (rounds < STEADY_ROUNDS) return MIN_PAUSE_MS;
      return Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, (now() - startedAt) * PAUSE_PER_ROUND_MS));
    },
    reset: () => {
      rounds = 0;
      size = 0;
    },
  };
}

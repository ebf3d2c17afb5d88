/** How long, and how many of, the agents of waiting and failed runs are kept. */

export const DEFAULT_STANDBY_SECONDS = 60;
/** Long enough to fork on Monday a run that failed on Friday. */
export const DEFAULT_KEEP_FAILED_SECONDS = 4 * 86_400;
/** Each has an identity, an inbox, a log, and perhaps a user id and a worktree. */
export const MAX_FAILED_AGENTS = 50;
/** An agent on standby keeps its user id, if it has one. These of the 1,000 are left for running agents and commands. */
export const MIN_FREE_USER_IDS = 500;

export function keptUntil(
  { keepFailedSeconds = DEFAULT_KEEP_FAILED_SECONDS }: { readonly keepFailedSeconds?: number | undefined },
  runEndedAt: number | undefined,
): number | undefined {
  return runEndedAt === undefined ? undefined : runEndedAt + keepFailedSeconds * 1000;
}

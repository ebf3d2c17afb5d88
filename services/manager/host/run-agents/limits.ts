/** How long, and how many of, the agents of waiting and failed runs are kept. */

export const DEFAULT_STANDBY_SECONDS = 60;
/** Long enough to fork on Monday a run that failed on Friday. */
export const DEFAULT_KEEP_FAILED_SECONDS = 4 * 86_400;
/** Each has an identity, an inbox, a log, and perhaps a user id and a worktree. */
export const MAX_FAILED_AGENTS = 50;
/** Applies if each agent has one of the manager's 1,000 user ids. Running agents and commands need the rest. */
export const MAX_STANDBY_USERS = 400;

export function keptUntil(
  { keepFailedSeconds = DEFAULT_KEEP_FAILED_SECONDS }: { readonly keepFailedSeconds?: number | undefined },
  runEndedAt: number | undefined,
): number | undefined {
  return runEndedAt === undefined ? undefined : runEndedAt + keepFailedSeconds * 1000;
}

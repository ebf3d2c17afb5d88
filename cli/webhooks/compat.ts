/** Keeps the files of notifications readable after a rollback. Tested in test/upgrade/rollback.slow.long.test.ts. */

/** Version 0.6.0 takes a file for damaged if it finds another type where it expects one of these. */
export const ORIGINAL_TYPES = [
  "approval.requested",
  "run.completed",
  "run.failed",
  "run.declined",
  "run.paused",
  "agent.paused",
] as const;

export const isOriginalType = (type: string): boolean => ORIGINAL_TYPES.some((original) => original === type);

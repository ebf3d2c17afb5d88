/** The results of the `board` steps of do-plan.js. Each has only the fields that changed. */
import { z } from "zod";
import { LandResult } from "../../contract/workspace.ts";

export const TaskFields = z.object({ id: z.string(), text: z.string(), check: z.string(), after: z.array(z.string()) });
export const StoredTask = TaskFields.extend({
  state: z.enum(["waiting", "working", "needs-you", "landed", "accepted", "failed", "dropped"]),
  /** One child run per attempt. */
  runs: z.array(z.string()).default([]),
  commit: z.string().optional(),
  tests: z.string().nullish(),
  error: z.string().nullish(),
});
export type StoredTask = z.infer<typeof StoredTask>;
const Progress = z
  .object({
    phase: z.enum(["planning", "proposed", "running"]),
    integrationBranch: z.string(),
    /** What became of the integration branch. */
    delivery: LandResult.extend({ tests: z.string().nullish() }),
  })
  .partial();
export type Progress = z.infer<typeof Progress>;
const Update = Progress.extend({
  tasks: z.array(z.looseObject({ id: z.string() })).default([]),
  replace: z.boolean().optional(),
  reply: z.object({ index: z.number(), error: z.string().nullable() }).optional(),
});
export const BoardResult = z.object({ index: z.number(), value: Update });

/** The error detail with which `run-migrate` refuses a program that would perform finished steps again. */
import { z } from "zod";

export const REPEATS_DETAIL = "ai.cotal.workflow.repeats";

export const RepeatedSteps = z.object({
  kind: z.literal(REPEATS_DETAIL),
  /** The first few. `as` is the key of the step that repeats one. Without it, the repeat is only possible. */
  steps: z.array(z.object({ key: z.string(), as: z.string().optional() })),
  total: z.int(),
  /** The `overrides` that accept them all. */
  overrides: z.array(z.string()),
});
export type RepeatedSteps = z.infer<typeof RepeatedSteps>;

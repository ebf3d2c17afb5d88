/** What the console's server can ask `cotal console` about tasks in the space's project. */
import { z } from "zod";
import { TurnFiles } from "../../shared/agents/contract/uploads.ts";
import { StartArgs } from "../../shared/workflows/contract/shapes.ts";

export const TASK_MESSAGES = {
  describe: {
    args: z.object({}),
    result: z.object({
      directory: z.string(),
      canSandbox: z.boolean(),
      /** Set if no task can start there. */
      obstacle: z.object({ message: z.string(), next: z.string().optional() }).optional(),
    }),
  },
  /** Does what `cotal do` does before it starts its run. */
  prepareTask: {
    args: z.strictObject({
      task: z.string(),
      sandbox: z.boolean().optional(),
      /** Makes the task the goal of a plan. */
      approve: z.enum(["each", "end"]).optional(),
      files: TurnFiles.optional(),
    }),
    result: z.object({ args: StartArgs, plan: z.array(z.array(z.string())), notes: z.array(z.string()) }),
  },
};

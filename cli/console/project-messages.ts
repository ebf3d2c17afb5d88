/** What the console server can ask `cotal console` about the space's project. The server never reads its files. */
import { z } from "zod";
import { StartArgs } from "../../shared/workflows/contract/shapes.ts";
import { TurnFiles } from "../../shared/agents/contract/uploads.ts";

export const PROJECT_REQUESTS = {
  describe: {
    args: z.object({}),
    result: z.object({
      directory: z.string(),
      canSandbox: z.boolean(),
      /** Set if no task can start there. */
      obstacle: z.object({ message: z.string(), next: z.string().optional() }).optional(),
    }),
  },
  workflows: {
    args: z.object({}),
    result: z.object({ files: z.array(z.object({ file: z.string(), summary: z.string() })), isCut: z.boolean() }),
  },
  /** `file` is one that `workflows` lists. The source includes the files that it imports. */
  workflowSource: {
    args: z.object({ file: z.string().max(1000) }),
    result: z.object({ source: z.string(), name: z.string() }),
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

export type ProjectRequestName = keyof typeof PROJECT_REQUESTS;
export type ProjectArgs<Name extends ProjectRequestName> = z.infer<(typeof PROJECT_REQUESTS)[Name]["args"]>;
export type ProjectResult<Name extends ProjectRequestName> = z.infer<(typeof PROJECT_REQUESTS)[Name]["result"]>;

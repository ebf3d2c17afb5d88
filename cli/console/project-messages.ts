/** What the console server can ask `cotal console` about the space's project. The server never reads its files. */
import { z } from "zod";

export const PROJECT_REQUESTS = {
  workflows: {
    args: z.object({}),
    result: z.object({ files: z.array(z.object({ file: z.string(), summary: z.string() })), isCut: z.boolean() }),
  },
  /** `file` is one that `workflows` lists. The source includes the files that it imports. */
  workflowSource: {
    args: z.object({ file: z.string().max(1000) }),
    result: z.object({ source: z.string(), name: z.string() }),
  },
};

/** A request or a run with everything that was done for it, as `cotal task show` and the console draw it. */
import { z } from "zod";
import { RequestDetails, RequestEntry } from "../../../shared/requests/contract/admin.ts";

export const TreeNode = z.object({
  type: z.enum(["request", "run", "approval", "turn"]),
  /** 0 for the first node. A node's parent is the nearest earlier one with a lower depth. */
  depth: z.int(),
  /** Of a request or a run. */
  id: z.string().optional(),
  /** A workflow's or a step's name, or what an approval is about. */
  name: z.string().optional(),
  state: z.string(),
  createdAt: z.number(),
  /** When an agent started on a request. */
  startedAt: z.number().optional(),
  endedAt: z.number().optional(),
  /** Who sent a request, started a run or answered an approval, as `owner.actor`. */
  by: z.string().optional(),
  /** The managed agent of a turn. */
  agent: z.string().optional(),
  reason: z.string().optional(),
  /** The fork in which a failed run's A2A task goes on. */
  forkedAs: z.string().optional(),
  request: RequestEntry.optional(),
});
export type TreeNode = z.infer<typeof TreeNode>;

export const RequestTree = z.object({
  /** The request or the run that was asked for. The tree begins at its first ancestor. */
  id: z.string(),
  /** Set if that is a request. */
  details: RequestDetails.pick({
    request: true,
    text: true,
    reply: true,
    usage: true,
    whyNoRetry: true,
    calls: true,
  }).optional(),
  nodes: z.array(TreeNode),
  /** What the tree lacks, and why. */
  gaps: z.array(z.string()),
});
export type RequestTree = z.infer<typeof RequestTree>;

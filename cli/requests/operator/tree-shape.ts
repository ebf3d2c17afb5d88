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
  details: RequestDetails.pick({ request: true, text: true, reply: true, usage: true, whyNoRetry: true }).optional(),
  nodes: z.array(TreeNode),
  /** What the tree lacks, and why. */
  gaps: z.array(z.string()),
});
export type RequestTree = z.infer<typeof RequestTree>;

export type Axis = { readonly start: number; readonly spanMs: number; readonly now: number };

/** Positions from 0 to 1. Until `started`, the node waited for an agent or a person. */
type Bar = { readonly created: number; readonly started: number; readonly ended: number };

/** Lays a tree out on a time axis. The web console uses it too, so it imports only types. */
export function axisOf(nodes: readonly TreeNode[], now: number): Axis {
  const start = Math.min(...nodes.map(({ createdAt }) => createdAt));
  const end = Math.max(...nodes.map(({ endedAt = now }) => endedAt));
  return { start, spanMs: Math.max(1, end - start), now };
}

export function barOf(node: TreeNode, { start, spanMs, now }: Axis): Bar {
  const { createdAt, endedAt = now } = node;
  const position = (at: number): number => Math.min(1, Math.max(0, (at - start) / spanMs));
  const [created, ended] = [position(createdAt), position(Math.max(createdAt, endedAt))];
  return { created, started: Math.min(ended, Math.max(created, position(workBeganAt(node) ?? endedAt))), ended };
}

function workBeganAt({ type, createdAt, startedAt, request }: TreeNode): number | undefined {
  if (type === "approval") return undefined;
  // An agent can reply without reporting its start.
  return request !== undefined && request.agent === undefined ? undefined : (startedAt ?? createdAt);
}

/** For each node and each level below the first, whether a later node continues the line at that level. */
export function guidesOf(nodes: readonly TreeNode[]): boolean[][] {
  let continues: boolean[] = [];
  const fromLast = nodes.toReversed().map(({ depth }) => {
    const own = Array.from({ length: depth }, (_, level) => continues[level] === true);
    continues = [...own.slice(0, -1), true];
    return own;
  });
  return fromLast.toReversed();
}

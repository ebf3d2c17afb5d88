/** Lays a tree out on a time axis. The web console uses it too, so it imports only types. */
import type { TreeNode } from "./tree-shape.ts";

export type Axis = { readonly start: number; readonly spanMs: number; readonly now: number };

/** Positions from 0 to 1. Until `started`, the node waited for an agent or a person. */
type Bar = { readonly created: number; readonly started: number; readonly ended: number };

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

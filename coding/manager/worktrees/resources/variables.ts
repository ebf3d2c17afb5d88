/** The id and the ports with which a worktree keeps its databases and servers apart from those of other worktrees. */
import { randomBytes } from "node:crypto";
import { z } from "zod";
import type { Variables } from "../../../setup/site.ts";

export const PORTS_PER_WORKTREE = 10;

export const Resources = z.object({ id: z.string(), firstPort: z.int() });
export type Resources = z.infer<typeof Resources>;

/** Such as `cotal5f0c9a7e21d4b683`. Lower-case letters and digits are valid in the name of a database, host or bucket. */
export const newResourceId = (): string => `cotal${randomBytes(8).toString("hex")}`;

export function resourceVariables(resources: Resources | undefined): Variables {
  if (resources === undefined) return {};
  return {
    COTAL_WORKTREE_ID: resources.id,
    COTAL_WORKTREE_PORT: String(resources.firstPort),
    COTAL_WORKTREE_LAST_PORT: String(resources.firstPort + PORTS_PER_WORKTREE - 1),
  };
}

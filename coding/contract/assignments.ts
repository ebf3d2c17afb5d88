/** The shapes of the `manager` commands that give a task a manager, and move it to another. */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID } from "../../shared/core/contract/grammar.ts";
import { RepositoryName } from "../../shared/agents/contract/repository-name.ts";

const id = z.string().regex(ID_TOKEN, "must be 1 to 64 letters, digits, underscores or hyphens");
const instanceId = z.string().regex(LIFECYCLE_UID, "must be a manager's instance id");

/** Waits until a manager has room for the calling run's agents. A later call changes their number. */
export const ReserveArgs = z.strictObject({
  /** The calling run. Its workflow host adds this. */
  run: id,
  /** How many agents it runs at once. */
  agents: z.int().min(0).max(500),
  /** The personas, and the commands of `cotal.yaml`, that the manager must have. */
  personas: z.array(id).max(64).optional(),
  commands: z.array(id).max(64).optional(),
  repository: RepositoryName.optional(),
  /** Another run, whose worktrees this one uses. Both then stay on one manager. */
  beside: id.optional(),
});
export type ReserveArgs = z.infer<typeof ReserveArgs>;

/** `manager` is absent if none has what the run needs. The step that needs it then fails with the reason. */
export const ReserveAnswer = z.object({ manager: instanceId.optional() });
export type ReserveAnswer = z.infer<typeof ReserveAnswer>;

/** Moves the caller's tasks, or for the operator all tasks, away from a manager. */
export const MoveArgs = z.strictObject({ manager: instanceId });

export const MoveAnswer = z.object({
  moved: z.array(z.object({ run: id, to: instanceId })),
  notMoved: z.array(z.object({ run: id, reason: z.string() })),
});
export type MoveAnswer = z.infer<typeof MoveAnswer>;

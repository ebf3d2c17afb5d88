/** Closes a checkpoint that its run no longer waits for. */
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { LATEST_DEADLINE } from "../../../shared/checkpoints/contract/shapes.ts";
import type { HostContext } from "../context.ts";

export async function withdrawCheckpoint({ checkpoints }: HostContext, token: string): Promise<void> {
  try {
    // If the question has not been asked yet, this uses up its token so that a delayed request cannot ask it.
    await checkpoints.create({ token, deadline: LATEST_DEADLINE });
  } catch (error) {
    if (!isConflict(error)) throw error;
  }
  await checkpoints.cancel(token);
}

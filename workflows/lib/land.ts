/** The step `land`, for the workflows that may allow old failures. */
import { asStepError } from "./errors.ts";
import type { Change } from "./worktrees.ts";

const UNKNOWN_OPTION = "L3011";

type LandOptions = Omit<Parameters<typeof cotal.land>[1], "name" | "allowOldFailures">;

/** After a rollback, Cotal 0.6.0 continues the run. It lacks `allowOldFailures`, so there a rebased change must pass. */
export async function landChange(
  change: Change,
  options: LandOptions,
  allowOldFailures: boolean,
): Promise<Cotal.LandResult> {
  const allowance = allowOldFailures && options.check !== undefined ? { allowOldFailures } : {};
  try {
    return await cotal.land(change, { name: "land", ...options, ...allowance });
  } catch (error) {
    if (asStepError(error).code !== UNKNOWN_OPTION) throw error;
    return cotal.land(change, { name: "land", ...options });
  }
}

/** The step `land`, for the workflows that may allow old failures. */
import type { Change } from "./worktrees.ts";

type LandOptions = Omit<Parameters<typeof cotal.land>[1], "name" | "allowOldFailures">;

export async function landChange(
  change: Change,
  options: LandOptions,
  allowOldFailures: boolean,
): Promise<Cotal.LandResult> {
  const allowance = allowOldFailures && options.check !== undefined ? { allowOldFailures } : {};
  return cotal.land(change, { name: "land", ...options, ...allowance });
}

/** Runs a manager's periodic tasks. */
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import type { HostContext } from "./context.ts";

export const SAMPLE_MS = pollInterval(5000);
export const REPAIR_MS = pollInterval(40_000);

export async function repeat(
  { closing, log }: Pick<HostContext, "closing" | "log">,
  intervalMs: number,
  task: () => Promise<void>,
): Promise<void> {
  while (!closing.aborted) {
    try {
      await task();
    } catch (err) {
      if (!closing.aborted) log.warn("Periodic maintenance failed; retrying later", { err });
    }
    await pause(intervalMs, closing);
  }
}

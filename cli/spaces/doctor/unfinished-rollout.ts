/** Reports a script of `deploy/` that has begun to replace containers, and has not finished. The CLI cannot ask Docker. */
import { join } from "node:path";
import { readIfThere } from "../../../shared/core/files.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";

export const ROLLOUT_CHECK = "rollout";

export function rolloutFindings(state: string): Finding[] {
  // `mark_unfinished` in deploy/rollout.sh writes the script's name.
  const script = readIfThere(join(state, "run", "unfinished"))?.trim() ?? "";
  if (script === "") return [];
  const message = `deploy/${script} has not finished, so there may be a mix of old, new and temporary containers`;
  const next = `unless it is still running, run it again${script === "upgrade" ? ", or deploy/rollback" : ""}`;
  return [{ check: ROLLOUT_CHECK, level: "error", message, next }];
}

/** What the manager's code for coding tasks depends on. */
import type { HostContext } from "../../services/manager/host/context.ts";
import type { Jobs } from "./jobs.ts";
import type { Telemetry } from "./telemetry.ts";
import type { Waits } from "./waits/waits.ts";
import type { Worktrees } from "./worktrees/worktrees.ts";

export type WorkspaceContext = Omit<HostContext, "telemetry"> & {
  readonly worktrees: Worktrees;
  readonly jobs: Jobs;
  readonly waits: Waits;
  readonly telemetry: HostContext["telemetry"] & Telemetry;
};

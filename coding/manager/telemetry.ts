/** The manager's metrics of coding tasks. */
import type { RequestResult } from "../forge/http.ts";
import type { Metrics } from "../../shared/daemon/process/metrics.ts";
import type { Step } from "./host-api.ts";
import { WAIT_REASONS } from "./waits/reasons.ts";
import type { Waits } from "./waits/waits.ts";

export type Telemetry = {
  readonly sampleStranded: (tasks: number) => void;
  readonly tookOver: (tasks: number) => void;
  /** `rejected` means that a command did not succeed, or that a change failed its checks or did not land. */
  readonly stepEnded: (step: Step["kind"], result: "ok" | "rejected" | "error") => void;
  readonly tornDown: (result: "ok" | "failed") => void;
  readonly forgeAnswered: (result: RequestResult) => void;
  readonly repositoryChecked: (repository: string, isUsable: boolean) => void;
  /** Updates the gauges of the disk, and of the steps that wait for an operator. */
  readonly sampleWaits: (waits: Pick<Waits, "disk" | "count">) => void;
};

const ignore = (): void => undefined;

/** For a manager that nothing scrapes. */
export const NO_TELEMETRY: Telemetry = {
  sampleStranded: ignore,
  tookOver: ignore,
  stepEnded: ignore,
  tornDown: ignore,
  forgeAnswered: ignore,
  repositoryChecked: ignore,
  sampleWaits: ignore,
};

export function codingTelemetry(metrics: Metrics): (space: string) => Telemetry {
  const { prefix } = metrics;
  const stranded = metrics.gauge({
    name: `${prefix}stranded_tasks`,
    help: "Tasks whose manager does not answer, except on remote managers. Every manager counts those of the whole space.",
    labels: ["space"],
  });
  const moved = metrics.counter({
    name: `${prefix}moved_tasks_total`,
    help: "Tasks that this manager has taken over from another.",
    labels: ["space"],
  });
  const steps = metrics.counter({
    name: `${prefix}workspace_steps_total`,
    help: "Ended `exec`, `diff`, `land` and forge steps. `rejected` is a command that did not succeed, or a change whose tests or hooks failed or that did not land.",
    labels: ["space", "command", "result"],
  });
  const teardowns = metrics.counter({
    name: `${prefix}worktree_teardowns_total`,
    help: "Attempts to tear down a worktree: `ok` or `failed`. A failed one is retried.",
    labels: ["space", "result"],
  });
  const forgeRequests = metrics.counter({
    name: `${prefix}forge_requests_total`,
    help: "Requests to the API of GitHub or Gitea: `ok`, `refused`, `rate-limited` or `unavailable`.",
    labels: ["space", "result"],
  });
  const repository = metrics.gauge({
    name: `${prefix}repository_usable`,
    help: "1 if the manager could fetch from and push to `COTAL_MANAGER_REPOSITORY` at its last check.",
    labels: ["space", "repository"],
  });
  const disk = metrics.gauge({
    name: `${prefix}disk_ratio`,
    help: "The used fraction of the manager's fullest volume, leaving out `COTAL_MANAGER_MIN_FREE_MIB`. At 1, new tasks wait.",
    labels: ["space"],
  });
  const waiting = metrics.gauge({
    name: `${prefix}waiting_steps`,
    help: "Steps of workflow runs that wait for a valid `token`, for `disk` space, for the `forge` or for a package `registry`.",
    labels: ["space", "reason"],
  });
  return (space) => {
    // Prometheus sees no increase in a counter that first appears with the value 1.
    teardowns.inc({ space, result: "failed" }, 0);
    moved.inc({ space }, 0);
    return {
      sampleStranded: (tasks) => stranded.set({ space }, tasks),
      tookOver: (tasks) => moved.inc({ space }, tasks),
      stepEnded: (command, result) => steps.inc({ space, command, result }),
      tornDown: (result) => teardowns.inc({ space, result }),
      forgeAnswered: (result) => forgeRequests.inc({ space, result }),
      repositoryChecked: (name, isUsable) => repository.set({ space, repository: name }, Number(isUsable)),
      sampleWaits: (waits) => {
        disk.set({ space }, waits.disk().ratio);
        for (const reason of WAIT_REASONS) waiting.set({ space, reason }, waits.count(reason));
      },
    };
  };
}

/** The manager's metrics. */
import type { Metrics } from "../../shared/daemon/process/metrics.ts";
import { type AgentInfo, AgentState } from "../../shared/agents/contract/manager-shapes.ts";
import { STUCK_REASONS, stuckReason } from "../../shared/agents/contract/stuck.ts";
import type { RequestResult } from "../../shared/changes/forge/http.ts";
import { WAIT_REASONS, type Waits } from "./changes/waits/waits.ts";
import type { Step } from "./host-api.ts";
import { FinalState } from "./host/agent-files.ts";
import type { RunnerEvent } from "./runner/control/protocol.ts";

type AgentEvent = RunnerEvent | "fallback";

export type Telemetry = {
  /** Updates the gauges from this manager's current agents and how many more it may run. */
  readonly sample: (agents: readonly AgentInfo[], freeSlots: number) => void;
  readonly sampleQueue: (tasks: number) => void;
  readonly sampleStranded: (tasks: number) => void;
  readonly tookOver: (tasks: number) => void;
  readonly spawned: (milliseconds: number) => void;
  /** An attach session ended. */
  readonly detached: (reason: string) => void;
  readonly outputDropped: (bytes: number) => void;
  readonly crashed: () => void;
  readonly happened: (event: AgentEvent, times?: number) => void;
  readonly ended: (state: FinalState) => void;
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
  sample: ignore,
  sampleQueue: ignore,
  sampleStranded: ignore,
  tookOver: ignore,
  spawned: ignore,
  detached: ignore,
  outputDropped: ignore,
  crashed: ignore,
  happened: ignore,
  ended: ignore,
  stepEnded: ignore,
  tornDown: ignore,
  forgeAnswered: ignore,
  repositoryChecked: ignore,
  sampleWaits: ignore,
};

export function managerTelemetry({ metrics }: { readonly metrics: Metrics }): (space: string) => Telemetry {
  const { prefix } = metrics;
  const running = metrics.gauge({
    name: `${prefix}hosted_agents`,
    help: "Agents on this manager.",
    labels: ["space", "state"],
  });
  const stuck = metrics.gauge({
    name: `${prefix}stuck_agents`,
    help: "Agents that repeatedly fail to `start`, are in a long `tool-call`, or wait for a person at their `terminal`.",
    labels: ["space", "reason"],
  });
  const slots = metrics.gauge({
    name: `${prefix}free_slots`,
    help: "How many more agents this manager can run.",
    labels: ["space"],
  });
  const queued = metrics.gauge({
    name: `${prefix}queued_tasks`,
    help: "Tasks, spawns of runs, and agents on standby that wait for this manager's slots. A task or a spawn is counted by every manager that could take it.",
    labels: ["space"],
  });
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
  const crashes = metrics.counter({
    name: `${prefix}agent_crashes_total`,
    help: "Unexpected agent exits.",
    labels: ["space"],
  });
  const events = {
    stall: metrics.counter({
      name: `${prefix}agent_stalls_total`,
      help: "Turns that were interrupted because the agent was silent for `stallTimeout`.",
      labels: ["space"],
    }),
    loop: metrics.counter({
      name: `${prefix}agent_loops_total`,
      help: "Times that an agent held back an exchange with other agents after `maxExchangeTurns`.",
      labels: ["space"],
    }),
    steer: metrics.counter({
      name: `${prefix}agent_steered_messages_total`,
      help: "People's messages that a running turn handled.",
      labels: ["space"],
    }),
    fallback: metrics.counter({
      name: `${prefix}agent_fallbacks_total`,
      help: "Switches to a fallback persona, because a quota ended.",
      labels: ["space"],
    }),
  };
  const ends = metrics.counter({
    name: `${prefix}agents_ended_total`,
    help: "Retired agents, by final state.",
    labels: ["space", "state"],
  });
  const spawns = metrics.histogram({
    name: `${prefix}spawn_seconds`,
    help: "Time from a spawn until the agent is ready.",
    labels: ["space"],
    buckets: [0.25, 0.5, 1, 2, 5, 10, 30, 120],
  });
  const detaches = metrics.counter({
    name: `${prefix}attach_sessions_total`,
    help: "Ended attach sessions, by reason.",
    labels: ["space", "reason"],
  });
  const dropped = metrics.counter({
    name: `${prefix}attach_dropped_bytes_total`,
    help: "Terminal output that slow viewers missed.",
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
    for (const state of FinalState.options) ends.inc({ space, state }, 0);
    for (const counter of Object.values(events)) counter.inc({ space }, 0);
    teardowns.inc({ space, result: "failed" }, 0);
    moved.inc({ space }, 0);
    return {
      sample: (agents, freeSlots) => {
        slots.set({ space }, Math.max(0, freeSlots));
        for (const reason of STUCK_REASONS) {
          stuck.set({ space, reason }, agents.filter((agent) => stuckReason(agent) === reason).length);
        }
        for (const state of AgentState.exclude(FinalState.options).options) {
          running.set({ space, state }, agents.filter((agent) => agent.state === state).length);
        }
      },
      sampleQueue: (tasks) => queued.set({ space }, tasks),
      sampleStranded: (tasks) => stranded.set({ space }, tasks),
      tookOver: (tasks) => moved.inc({ space }, tasks),
      spawned: (milliseconds) => spawns.observe({ space }, milliseconds / 1000),
      detached: (reason) => detaches.inc({ space, reason }),
      outputDropped: (bytes) => dropped.inc({ space }, bytes),
      crashed: () => crashes.inc({ space }),
      happened: (event, times = 1) => events[event].inc({ space }, times),
      ended: (state) => ends.inc({ space, state }),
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

/** Describes a plan and its tasks. Work on an integration branch is never described as being on the user's. */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { Run } from "../../../shared/workflows/contract/shapes.ts";
import { plural } from "../../../cli/core/output/text.ts";
import type { Progress, StoredTask } from "./updates.ts";

const testCaveat = (tests: string | null | undefined): string =>
  tests === "passed" || tests === undefined ? "" : ` (tests: ${tests ?? "not run"})`;

/** A task has room for the detail of one agent. A warning about an idle reviewer must not hide why the coder has stopped. */
export function mostUrgentDetail(agents: readonly AgentInfo[]): string | undefined {
  const withDetail = agents.filter(({ detail }) => Boolean(detail));
  const held = withDetail.find(
    ({ state, queuedSince }) => queuedSince !== undefined || (state !== "idle" && state !== "working"),
  );
  const working = withDetail.find(({ state }) => state === "working");
  return (held ?? working ?? withDetail[0])?.detail;
}

/** `obstacle` is what holds up a task that is in progress. */
export function detailOf(
  task: StoredTask,
  all: ReadonlyMap<string, StoredTask>,
  progress: Progress,
  obstacle = "",
): string {
  const { state, commit = "", tests, error, after } = task;
  if (state === "failed") return error ?? "";
  if (state === "dropped") return "";
  if (state === "accepted") return "by you, without a change";
  if (state === "landed") {
    // A rebase of the integration branch changes its commits' ids.
    const integrated = progress.delivery?.landed === true ? "with the whole plan" : "only on the integration branch";
    return (progress.integrationBranch === undefined ? commit.slice(0, 12) : integrated) + testCaveat(tests);
  }
  if (state !== "waiting") return obstacle.split("\n", 1)[0] ?? "";
  const missing = after.filter((id) => !["landed", "accepted"].includes(all.get(id)?.state ?? ""));
  const blockers = missing.filter((id) => ["failed", "dropped"].includes(all.get(id)?.state ?? ""));
  if (blockers.length > 0) return `blocked by ${blockers.join(", ")}`;
  return missing.length > 0 ? `after ${missing.join(", ")}` : "";
}

export function summaryOf(run: Run, progress: Progress, tasks: readonly StoredTask[]): string {
  const accepted = tasks.filter(({ state }) => state === "accepted").length;
  const summary = describeLanded(run, progress, tasks);
  // A summary can end with an address.
  return accepted === 0 ? summary : `You accepted ${plural(accepted, "task")} without a change. ${summary}`;
}

function describeLanded(
  run: Run,
  { phase, integrationBranch, delivery }: Progress,
  tasks: readonly StoredTask[],
): string {
  if (phase !== "running") {
    if (run.endedAt !== undefined) return "The plan did not start.";
    return phase === "proposed" ? "The plan needs approval." : "The plan is being written.";
  }
  const count = `${tasks.filter(({ state }) => state === "landed").length} of ${plural(tasks.length, "task")}`;
  const caveat = testCaveat(delivery?.tests);
  if (integrationBranch === undefined || delivery?.landed === true) return `${count} landed${caveat}.`;
  if (delivery?.url !== undefined) return `Opened a pull request with ${count}${caveat}: ${delivery.url}`;
  if (delivery?.pushed !== undefined)
    return `Pushed ${count} to ${delivery.pushed.branch}${caveat}. Open its pull request yourself.`;
  return `The integration branch ${integrationBranch} has ${count}. It has not landed on your branch.`;
}

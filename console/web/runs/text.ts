/** Describes the cost and state of runs and schedules. */
import type { RunUsage } from "../../../shared/workflows/client/index.ts";
import type { RunStatus } from "../../server/runs/status.ts";
import type { Wait } from "../../server/runs/waits.ts";
import type { Result } from "../data/api.ts";
import { clock, expiry, money } from "../ui/format.ts";

/** An unknown cost is never counted as zero. */
export function costText(usage: RunUsage | undefined): string {
  if (usage === undefined) return "none reported";
  if (usage.cost !== undefined) return money(usage.cost);
  const known = new Map<string, number>();
  for (const { cost } of usage.agents)
    if (cost) known.set(cost.currency, (known.get(cost.currency) ?? 0) + cost.amount);
  if (known.size === 0) return "unknown";
  const sum = [...known].map(([currency, amount]) => money({ amount, currency })).join(" + ");
  return usage.agents.every(({ cost }) => cost !== undefined) ? sum : `at least ${sum}`;
}

export function stateText({ state, landing, isDeclined }: Pick<RunStatus, "state" | "landing" | "isDeclined">): string {
  if (isDeclined === true) return "declined";
  return state === "completed" && landing?.hasFailed === true ? "not landed" : state;
}

export function waitText({ on, text, until }: Wait): string {
  if (on === "timer") return until === undefined ? text : `${text} until ${clock(until)}`;
  return on === "you" || on === "person" || until !== undefined ? `${text} · ${expiry(until)}` : text;
}

/** A host starts a run within moments of its time, so one that is this late is being held up. */
const OVERDUE_MS = 60_000;

export function scheduleStatus(
  { nextAt, skipped, failures, replacedAt = 0, lastRun, unread }: Result<"schedules">[number],
  now: number,
): { state: string; detail?: string | undefined } {
  const notStarted = skipped && `The latest run did not start: ${skipped}`;
  if (unread !== undefined) return { state: "unknown", detail: `Cannot read the last run: ${unread}` };
  if (nextAt !== undefined && now - nextAt > OVERDUE_MS)
    return { state: "overdue", detail: "Its next run should have started by now" };
  if (lastRun?.state === "paused")
    return { state: "paused", detail: `Its last run is paused: ${lastRun.error?.message}` };
  if (notStarted) return { state: "skipped", detail: notStarted };
  const healthy = nextAt === undefined ? "ended" : "active";
  if (lastRun !== undefined && lastRun.createdAt < replacedAt && failures === undefined)
    return { state: healthy, detail: "Replaced since its last run" };
  if (lastRun?.state === "failed") return { state: "failing", detail: lastRun.error?.message };
  if (failures !== undefined && lastRun?.state !== "completed")
    return { state: "failing", detail: `Failures in a row: ${failures.count}` };
  return { state: healthy, detail: lastRun?.error?.message };
}

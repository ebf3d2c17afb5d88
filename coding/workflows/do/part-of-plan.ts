/** What a task does differently when it works for a plan, which is then its parent run. */
import { asStepError } from "../lib/errors.ts";
import type { Task } from "./input.ts";
import { type Job, joinedSummaries } from "./job.ts";

/** Tells the plan whether the task waits for the user, so that another task can use its place meanwhile. */
export async function reportToPlan({ partOfPlan }: Task, state: "working" | "needs-you"): Promise<void> {
  if (partOfPlan === null) return;
  try {
    await cotal.signal("events", { id: partOfPlan.id, state }, { name: state, to: "parent" });
  } catch (error) {
    // A fork has no parent.
    log(`The plan was not told: ${asStepError(error).message}`);
  }
}

/** The id shows the plan that the task landed where it was told to. Tasks that depend on it get the summary. */
export function outputForPlan(job: Job): { partOfPlan?: string; summary?: string } {
  const { partOfPlan } = job.task;
  return partOfPlan === null ? {} : { partOfPlan: partOfPlan.id, summary: joinedSummaries(job) };
}

/** Holds a plan's queue at a usage limit, because a further task would only wait for the same reset. */
import { asStepError } from "../lib/errors.ts";
import { type Plan, tasksIn } from "./state.ts";

type Listing = { readonly agents?: readonly { readonly run?: string; readonly usageLimit?: object }[] } | null;

/** Such a task sends an event once it asks or ends, so the queue needs no timer to continue. */
export async function isTaskAtUsageLimit(plan: Plan): Promise<boolean> {
  const runs = tasksIn(plan, "working").flatMap((task) => task.runs.slice(-1));
  if (runs.length === 0) return false;
  try {
    const listing = (await cotal.call("manager", "ps", {}, { name: "usage-limits" })) as Listing;
    return (listing?.agents ?? []).some((agent) => agent.usageLimit !== undefined && runs.includes(agent.run ?? ""));
  } catch (error) {
    log(`Cannot see whether a task is at a usage limit, so the next one starts: ${asStepError(error).message}`);
    return false;
  }
}

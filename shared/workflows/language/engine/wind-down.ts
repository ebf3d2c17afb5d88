/**
 * Waits until a cancelled step has really stopped, so that no clean-up overtakes the work that it undoes.
 *
 * Invariant: the cancellation is in the journal before the host acts on it. The step therefore ends as cancelled,
 * whatever its work then returns and wherever the run is resumed.
 */
import type { EffectOutcome, EffectRequest } from "../types.ts";
import { CANCELLED } from "./branch.ts";
import { isInside } from "./journal.ts";
import type { Step } from "./step.ts";
import { hostFailure } from "./walk.ts";

/** A clean-up's timeout never waits. A race is often a timeout too, so it waits only for the sake of a clean-up. */
export function mustWindDown({ kind, key, branch }: Step): boolean {
  const { host, steps } = branch.walk;
  if (host.windDown === undefined || !steps.mayOutlastCancel(kind) || isInside("defer", key)) return false;
  return kind === "child" || branch.hasCleanUps || !isInside("race", key);
}

/** Returns what `Host.cancel` would if there is nothing to wait for. Otherwise it records and throws the cancellation. */
export async function windDown(step: Step, request: EffectRequest): Promise<EffectOutcome | undefined> {
  const { walk } = step.branch;
  const host = walk.host.windDown;
  if (host === undefined) return undefined;
  const cancelledAt = step.entry?.cancelledAt ?? step.now();
  if (step.entry?.cancelledAt === undefined) {
    await walk.appended;
    const outcome = await walk.callHost(step.key, () => host.begin(request));
    if (outcome !== "in-progress") return outcome;
    step.update({ cancelledAt });
  }
  await walk.appended;
  walk.assertRunning();
  walk.performing.add(request);
  const notes = await host
    .finish(request, cancelledAt)
    .catch((cause: unknown) => Promise.reject(hostFailure(step.key, cause)))
    .finally(() => walk.performing.delete(request));
  step.settle({ ...notes, status: "cancelled" }, step.now());
  throw CANCELLED;
}

/**
 * `cotal.defer`: registers a clean-up, which `Branch.run` runs when the branch's code has ended in any way.
 *
 * Invariants
 * 1. The step is pending from its registration, so the journal alone shows a clean-up that never ran.
 * 2. Cancelling the branch does not cancel its clean-ups. Only their own timeout does.
 * 3. A clean-up cannot change anything outside itself, so a replay can skip one that has settled.
 */
import { callable, fault } from "../runtime/values.ts";
import type { Arguments } from "./arguments.ts";
import { type Branch, CANCELLED, FATAL_KIND, hasFailedFatally, toStepError } from "./branch.ts";
import { runEffect } from "./effects.ts";
import { failure } from "./outcomes.ts";
import { Step } from "./step.ts";

/** The `external` of a clean-up that has started. A resumed one keeps its argument and its timeout. */
type Started = { readonly ending: string; readonly timeout: number };

const DEFAULT_TIMEOUT_MS = 600_000;

export function runDefer(args: Arguments, branch: Branch): undefined {
  if (branch.path.includes("/defer:")) throw fault("L4016", "a clean-up cannot register another clean-up");
  if (branch.cancelledInQueue) throw CANCELLED;
  const step = new Step("defer", args, branch);
  if (!step.entry) step.begin({});
  // A migration must not add steps to a branch that has begun to clean up, and may have released its lock.
  const recorded = (step.entry?.external as Started | undefined)?.ending;
  if (recorded !== undefined && recorded !== "cancelled") branch.replaying = true;
  branch.cleanUps.push(async (ending) => {
    if (step.settled) branch.walk.trace?.skipped.add(step.key);
    const { error, endedAt } = step.settled ?? (await perform(step, args, ending === "ok" ? "completed" : ending));
    branch.advanceClock(endedAt);
    return error && step.errorFrom(error);
  });
}

async function perform(step: Step, { local }: Arguments, ending: string) {
  if (step.entry?.external === undefined) {
    const timeout = step.input["timeout"] ?? DEFAULT_TIMEOUT_MS;
    step.update({ startedAt: step.now(), external: { ending, timeout } });
  }
  const started = step.entry?.external as Started;
  const [body, timer] = [step.child("body"), step.child("timeout")];
  body.cancelled = timer.cancelled = false;
  const pause = { name: "", input: { duration: started.timeout }, local: {} };
  const runBody = async () => {
    const outcome = await body.run(() => callable(local["body"], "the clean-up").call([started.ending], body));
    timer.cancel();
    return outcome;
  };
  const runTimer = async () => {
    await timer.run(() => runEffect("sleep", pause, timer));
    body.cancel();
  };
  const [outcome] = await Promise.all([runBody(), runTimer()]);
  const endedAt = Math.max((outcome.status === "cancelled" ? timer : body).clock, step.entry?.startedAt ?? 0);
  if (outcome.status === "ok") return step.settle({ status: "ok" }, endedAt);
  const reason = "error" in outcome ? toStepError(outcome.error).message : "it did not finish before its timeout";
  const kind = hasFailedFatally(outcome, body) ? FATAL_KIND : undefined;
  return step.settle(failure("L4104", `the clean-up ${step.name} failed: ${reason}`, kind), endedAt);
}

/**
 * `cotal.defer`: registers a clean-up, which `Branch.run` runs when the branch's code has ended in any way.
 *
 * Invariants
 * 1. The step is pending from its registration, so the journal alone shows a clean-up that never ran.
 * 2. Cancelling the branch does not cancel its clean-ups. Only their own timeout does.
 * 3. A clean-up cannot change anything outside itself, so a replay can skip one that has settled.
 * 4. A scope settles only after all clean-ups of the branches that a replay skips.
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
  const outlivesBranch = args.input["until"] === "run";
  // A replay skips a probe that has finished, and would lose the clean-up.
  if (outlivesBranch && branch.path.includes("/waitUntil:"))
    throw fault("L4016", 'the probe of a waitUntil cannot register a clean-up with `until: "run"`');
  if (branch.cancelledInQueue) throw CANCELLED;
  const step = new Step("defer", args, branch);
  const { seq, external } = step.entry ?? step.begin({});
  branch.addCleanUp({
    seq,
    outlivesBranch,
    hasStarted: external !== undefined && (external as Started).ending !== "cancelled",
    run: async (ending, owner) => {
      if (step.settled) branch.walk.trace?.skipped.add(step.key);
      const { error, endedAt, wokeAt } =
        step.settled ?? (await perform(step, args, ending === "ok" ? "completed" : ending));
      owner.advanceClock(endedAt, wokeAt);
      return error && step.errorFrom(error);
    },
  });
}

const inOrder = (branches: readonly Branch[]) =>
  branches
    .flatMap((owner) => owner.cleanUps.splice(0).map((cleanUp) => ({ cleanUp, owner })))
    .sort((a, b) => a.cleanUp.seq - b.cleanUp.seq);

/** Gives `parent` the clean-ups that outlive these branches, whose results it has received. */
export function passOnCleanUps(branches: readonly Branch[], parent: Branch): void {
  for (const { cleanUp } of inOrder(branches)) parent.addCleanUp(cleanUp);
}

/** Runs the clean-ups that outlive these branches, which succeeded but whose results their scope discards. */
export async function undoBranches(branches: readonly Branch[]): Promise<void> {
  for (const { cleanUp, owner } of inOrder(branches).reverse()) await owner.runCleanUp(cleanUp, "cancelled");
}

async function perform(step: Step, { local }: Arguments, ending: string) {
  if (step.entry?.external === undefined) {
    const timeout = step.input["timeout"] ?? DEFAULT_TIMEOUT_MS;
    step.update({ startedAt: step.now(), external: { ending, timeout } });
  }
  const started = step.entry?.external as Started;
  const [body, timer] = [step.child("body"), step.child("timeout")];
  body.cancelled = timer.cancelled = false;
  if (step.input["until"] === "run") body.advanceClock(step.entry?.startedAt);
  if (body.revision >= 2 && !body.standard) body.advanceClock(undefined, step.entry?.startedAt);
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

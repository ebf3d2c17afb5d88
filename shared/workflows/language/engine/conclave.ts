/**
 * The workflow step `conclave`: opens a channel for some agents, runs the `body` function, and closes the channel
 * however the body ends. The step's `result` is the opened channel, not the body's value, so a replay runs the body
 * again. The `0` passed to `dispatch` and `requestFor` is the attempt number.
 */
import { type Value, callable } from "../runtime/values.ts";
import { paced } from "../runtime/work.ts";
import type { Arguments } from "./arguments.ts";
import { copyResult, freezeArguments } from "./boundary.ts";
import { type Branch, type BranchOutcome, CANCELLED, toStepError } from "./branch.ts";
import { passOnCleanUps } from "./defer.ts";
import { cancel, dispatch, requestFor } from "./dispatch.ts";
import { Step } from "./step.ts";

export async function runConclave(args: Arguments, branch: Branch): Promise<Value> {
  const step = new Step("conclave", args, branch);
  if (!step.settled && step.entry?.result === undefined) await open(step);
  const { settled } = step;
  // There is no body to replay if the channel never opened or the step was cancelled.
  if (settled && (settled.result === undefined || settled.status === "cancelled")) {
    branch.walk.trace?.skipped.add(step.key);
    return step.deliver(settled);
  }
  // Mark the effect as active at the workflow host. After a resume, `open` may not have run to do so.
  if (!settled) branch.walk.open.set(step.key, requestFor(step, 0));
  const outcome = await runBody(step, args.local["body"]);
  if (!settled) {
    await close(step);
    const error = outcome.status === "failed" && { error: toStepError(outcome.error) };
    step.settle({ status: outcome.status, closed: true, ...error }, branch.clock);
  } else if (outcome.status !== settled.status && !branch.cancelled) {
    throw step.diverged(`was recorded as ${settled.status}, but now ends differently`);
  }
  if (outcome.status === "ok") return outcome.value;
  throw outcome.status === "failed" ? outcome.error : CANCELLED;
}

/** Opens the channel and records it in a second pending entry, so that a resumed run need not open it again. */
async function open(step: Step): Promise<void> {
  await step.readyToAct();
  const outcome = await dispatch(step, 0);
  if (outcome.status === "ok") {
    step.update({ result: outcome.result });
  } else {
    // Some members may have joined.
    await close(step);
    step.settle({ ...outcome, closed: true }, step.now());
  }
}

async function runBody(step: Step, body: Value): Promise<BranchOutcome<Value>> {
  const { branch } = step;
  const channel = step.receive(step.entry?.result ?? null);
  const child = step.child("body");
  // The body is not concurrent with its parent, so the default language lets it change the parent's variables.
  if (!branch.standard) child.depth = branch.depth;
  branch.onCancel = () => child.cancel();
  const outcome = await child.run(() =>
    copyResult(() => callable(body, "the body").call([channel], child), "the result of conclave", child),
  );
  if (outcome.status !== "cancelled") await paced(freezeArguments(child.passed, branch), branch);
  passOnCleanUps([child], branch);
  branch.advanceClock(child.clock, child.time);
  return outcome;
}

/** The workflow host closes the channel when the effect that opened it is cancelled. */
async function close(step: Step): Promise<void> {
  await step.readyToAct();
  await cancel(step, requestFor(step, 0));
}

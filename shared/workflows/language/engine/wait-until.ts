/**
 * `waitUntil`: runs a probe at intervals until its result is final.
 *
 * Each observation is a branch of its own, which starts with an ordinary `sleep` step unless it is the first. A resume
 * continues after the last recorded observation and does not replay the earlier ones.
 */
import type { Json } from "../../../core/contract/canonical.ts";
import { assertRecordable, toJson } from "../runtime/data.ts";
import { ProgramError, type Value, callable, describe, fault } from "../runtime/values.ts";
import { type Work, paced } from "../runtime/work.ts";
import type { Arguments } from "./arguments.ts";
import { type Branch, FATAL_KIND, hasFailedFatally, toStepError } from "./branch.ts";
import { recordCancelled } from "./dispatch.ts";
import { record, runEffect } from "./effects.ts";
import { branchPath } from "./journal.ts";
import { failure } from "./outcomes.ts";
import { Step } from "./step.ts";

export const INVALID_CADENCE = "`every` must be above zero, and no longer than `deadline`";

export async function runWaitUntil(args: Arguments, branch: Branch): Promise<Value> {
  const { every, deadline } = args.input as { every: number; deadline: number };
  if (branch.standard && (every === 0 || every > deadline)) throw fault("L3047", INVALID_CADENCE);
  const step = new Step("waitUntil", args, branch);
  // Set only when the program is replayed to inspect its journal. `skipped` lists the paths that need no replay.
  const { trace } = branch.walk;
  if (step.settled) {
    trace?.skipped.add(step.key);
    return step.deliver(step.settled);
  }
  const { startedAt, observations } = step.entry ?? step.begin({});
  const dueAt = startedAt + deadline;
  let last = observations?.at(-1);
  for (let n = 0; trace && last && n <= last.n; n += 1) trace.skipped.add(branchPath(step.key, String(n)));
  while (last === undefined || last.at < dueAt) {
    const n = last ? last.n + 1 : 0;
    const pause = last ? Math.min(every, dueAt - last.at) : 0;
    const child = step.child(String(n));
    child.advanceClock(last?.at ?? startedAt);
    branch.onCancel = () => child.cancel();
    const outcome = await child.run(() => observe(args, pause, child));
    if (outcome.status === "cancelled") throw recordCancelled(step);
    if (outcome.status === "failed") {
      const error = { ...toStepError(outcome.error), ...(hasFailedFatally(outcome, child) && { kind: FATAL_KIND }) };
      return record(step, { status: "failed", error }, child.clock);
    }
    const { value, final } = outcome.value;
    if (final) return record(step, { status: "ok", result: value }, child.clock);
    last = { n, at: child.clock, value };
    step.update({ observations: [last] });
  }
  return record(step, failure("L4023", `the condition of ${step.name} was not met before its deadline`), last.at);
}

function* toObservation(value: Value, child: Branch): Work<Json> {
  try {
    return yield* toJson(child.standard ? value : (value ?? null), "the observation", child);
  } catch (thrown) {
    throw child.standard && thrown instanceof ProgramError ? fault("L4024", toStepError(thrown).message) : thrown;
  }
}

async function observe(
  { local: { probe, terminal } }: Arguments,
  pause: number,
  child: Branch,
): Promise<{ value: Json; final: boolean }> {
  if (pause > 0) await runEffect("sleep", { name: "interval", input: { duration: pause }, local: {} }, child);
  const value = await paced(toObservation(await callable(probe, "the probe").call([], child), child), child);
  assertRecordable(value, "the observation", child);
  const byDefault = child.standard ? value !== null : Boolean(value);
  const final = terminal === undefined ? byDefault : await callable(terminal, "terminal").call([value], child);
  if (typeof final !== "boolean") throw fault("L4024", `\`terminal\` returned ${describe(final)}, not a boolean`);
  return { value, final };
}

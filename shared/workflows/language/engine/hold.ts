/**
 * Resumes an `ask` inside `once`, which is never sent again. Unless its outcome is known, a person is asked for it.
 *
 * Invariant: the `ask` has been stopped before its entry gets a `hold`, and the checkpoint is created only after that.
 */
import { isObject } from "../../../core/contract/json.ts";
import { answerMismatch } from "../../../requests/contract/answer-check.ts";
import { DEFAULT_CHECKPOINT_MS } from "../pins.ts";
import { Halt } from "../runtime/meter.ts";
import type { EffectRequest } from "../types.ts";
import { cancel, perform, recordCancelled, requestFor } from "./dispatch.ts";
import { holdIdOf } from "./journal.ts";
import { type Completion, failure, recordable } from "./outcomes.ts";
import type { Step } from "./step.ts";

/** Returns the outcome of the pending attempt if it had already ended. */
export async function stopInterrupted(step: Step, attempt: number): Promise<Completion | undefined> {
  if (step.entry?.hold !== undefined) return undefined;
  const ask = requestFor(step, attempt);
  step.branch.walk.open.set(step.key, ask);
  const outcome = await cancel(step, ask);
  return outcome && recordable(outcome, step.key);
}

export async function askPerson(step: Step, attempt: number): Promise<Completion> {
  const { walk } = step.branch;
  const ask = requestFor(step, attempt) as EffectRequest<"ask">;
  const resumed = step.entry?.hold !== undefined;
  if (!resumed && step.branch.cancelled) throw recordCancelled(step);
  const hold = holdIdOf(ask.requestId);
  if (!resumed) step.update({ hold, expiresAt: step.now() + DEFAULT_CHECKPOINT_MS });
  const dueAt = step.entry?.expiresAt as number;
  const { schema, jsonSchema } = ask.input;
  const prompt =
    `The step ${step.name} was interrupted, and ${ask.input.agent} may or may not have done the work. It will not be ` +
    `sent again. Find out what happened, and answer with the step's result: ${JSON.stringify(jsonSchema ?? schema)}.`;
  const request: EffectRequest = {
    ...ask,
    kind: "checkpoint",
    input: { prompt, hold: true },
    requestId: hold,
    attempt: 0,
    resumed,
    startedAt: dueAt - DEFAULT_CHECKPOINT_MS,
    dueAt,
    external: undefined,
  };
  walk.open.set(step.key, request);
  await walk.appended;
  const outcome = (await perform(step, request)) ?? (await cancel(step, request));
  if (outcome === undefined) throw recordCancelled(step);
  if (outcome.status === "refused")
    throw new Halt("L5025", `this host cannot ask for the result of ${step.key}: ${outcome.reason}`, {
      step: step.key,
    });
  if (outcome.status === "failed") return outcome;
  const { result, endedAt = step.now() } = outcome;
  if (isObject(result) && result["status"] === "resolved") {
    const { value = null } = result;
    const mismatch = jsonSchema && answerMismatch(value, { jsonSchema });
    if (mismatch !== undefined) return { ...failure("L4006", `the given result is invalid: ${mismatch}`), endedAt };
    return recordable({ status: "ok", result: value, endedAt }, step.key);
  }
  return { ...failure("L4027", `nobody said what became of the step ${step.name}`, "outcome-unknown"), endedAt };
}

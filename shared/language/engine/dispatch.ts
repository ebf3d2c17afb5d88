/**
 * Passes one attempt of an effect to the host: records it in the journal as pending, then performs or cancels it.
 * A step belongs to a branch (one sequential thread of the program), and a branch to a walk (the current execution).
 */
import type { Json } from "../../protocol/base/canonical.ts";
import { truncate } from "../diagnostics.ts";
import { Halt } from "../runtime/meter.ts";
import type { EffectOutcome, EffectRequest } from "../types.ts";
import { CANCELLED } from "./branch.ts";
import { requestIdOf } from "./journal.ts";
import { type Completion, recordable } from "./outcomes.ts";
import type { Step } from "./step.ts";
import { hostFailure } from "./walk.ts";

/** Builds the request for an attempt, from its pending entry if there is one. */
export function requestFor(step: Step, attempt: number): EffectRequest {
  const { kind, key, name, line, input, entry, restarts } = step;
  const { run, agents } = step.branch.walk;
  const pending = entry?.state === "pending" && (entry.attempt ?? 0) === attempt ? entry : undefined;
  const startedAt = pending?.startedAt ?? step.now();
  const timeLimit = input["duration"] ?? input["timeout"] ?? input["deadline"];
  return {
    kind,
    // A fork replaces the ids of the original run's agents with those of its own.
    input: agents.translate(input),
    key,
    name,
    line,
    // A step that starts again after a migration dropped it (`restarts`) gets a new request id.
    requestId:
      pending?.requestId ?? requestIdOf(run.runId, restarts > 0 ? `${key}~${restarts}` : key, step.inputHash, attempt),
    attempt,
    resumed: pending !== undefined,
    startedAt,
    dueAt: typeof timeLimit === "number" ? startedAt + timeLimit : undefined,
    external: pending?.external,
  } as EffectRequest;
}

/** Returns the attempt's outcome, for the caller to record. Cancellation and refusal are recorded and thrown here. */
export async function dispatch(step: Step, attempt: number): Promise<Completion> {
  const { branch, key } = step;
  const { walk } = branch;
  let request = requestFor(step, attempt);
  if (!request.resumed) {
    const preparing = branch.cancelled ? undefined : prepare(step, request);
    if (preparing) request = { ...request, external: await preparing };
    if (branch.cancelled) throw recordCancelled(step);
    const { requestId, startedAt, external } = request;
    step.begin({ requestId, attempt, startedAt, ...(external !== undefined && { external }) });
  }
  walk.open.set(key, request);
  // The pending entry must be durable before the host acts.
  await walk.appended;
  const outcome = (await perform(step, request)) ?? (await cancel(step, request));
  if (outcome === undefined) throw recordCancelled(step);
  if (outcome.status === "refused") {
    const message = truncate(outcome.reason);
    step.settle({ status: "refused", error: { code: "L5016", kind: "host", message } }, step.now());
    throw new Halt("L5025", `this host cannot perform ${key}: ${message}`, { step: key });
  }
  // A sleep ends at the same logical time however late the host is.
  if (request.kind === "sleep" && outcome.status === "ok")
    return { ...outcome, endedAt: request.startedAt + request.input.duration };
  return recordable(outcome, key);
}

/** Asks the host for data to record with the pending entry (`external`), such as a wait's start position. */
function prepare({ branch: { walk }, key }: Step, request: EffectRequest): Promise<Json> | undefined {
  walk.assertRunning();
  try {
    const preparing = walk.host.prepare?.(request);
    // If the host stops the run from within `prepare`, `callHost` throws without awaiting this promise. Its rejection
    // would then be unhandled.
    preparing?.catch(() => undefined);
    return preparing && walk.callHost(key, () => preparing);
  } catch (cause) {
    throw hostFailure(key, cause);
  }
}

/** Returns undefined if the branch is cancelled first. */
async function perform({ branch, key }: Step, request: EffectRequest): Promise<EffectOutcome | undefined> {
  const { walk } = branch;
  walk.assertRunning();
  if (branch.cancelled) return undefined;
  walk.performing.add(request);
  try {
    return await branch.untilCancelled(walk.host.perform(request));
  } catch (cause) {
    throw hostFailure(key, cause);
  } finally {
    walk.performing.delete(request);
  }
}

/** Stops an effect at the host. Returns its outcome if it had already ended, so that it can still win a race. */
export async function cancel(step: Step, request: EffectRequest): Promise<Completion | undefined> {
  const { walk } = step.branch;
  // A sleep whose time is already up counts as finished, whatever the host returns.
  const overdue = request.kind === "sleep" && request.startedAt + request.input.duration <= step.now();
  await walk.appended;
  const outcome = await walk.callHost(step.key, () => walk.host.cancel(request));
  if (overdue) return { status: "ok", result: null };
  return outcome?.status === "refused" ? undefined : outcome;
}

export function recordCancelled(step: Step): Error {
  if (step.entry) step.settle({ status: "cancelled" }, step.now());
  return CANCELLED;
}

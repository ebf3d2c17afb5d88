/**
 * Passes one attempt of an effect to the host: records it in the journal as pending, then performs or cancels it.
 * A step belongs to a branch (one sequential thread of the program), and a branch to a walk (the current execution).
 */
import type { Json } from "../../../core/contract/canonical.ts";
import { truncate } from "../diagnostics.ts";
import { managedWorktree } from "../library/signatures.ts";
import { Halt } from "../runtime/meter.ts";
import type { AgentHandle, EffectOutcome, EffectRequest } from "../types.ts";
import { CANCELLED } from "./branch.ts";
import { keyOf, requestIdOf, withAncestors } from "./journal.ts";
import { type Completion, recordable } from "./outcomes.ts";
import { awaitsTurn } from "./replies.ts";
import { expiryOf, toStandardOutcome } from "./standard.ts";
import type { Step } from "./step.ts";
import { hostFailure } from "./walk.ts";
import { mustWindDown, windDown } from "./wind-down.ts";

/** Builds the request for an attempt, from its pending entry if there is one. */
export function requestFor(step: Step, attempt: number): EffectRequest {
  const { kind, key, name, line, input, entry, restarts } = step;
  const { run, agents } = step.branch.walk;
  const pending = entry?.state === "pending" && (entry.attempt ?? 0) === attempt ? entry : undefined;
  const startedAt = pending?.startedAt ?? step.now();
  const timeLimit = input["duration"] ?? input["timeout"] ?? input["deadline"];
  const { standard } = step.branch;
  const { worktree } = input;
  const dueAt = typeof timeLimit === "number" ? startedAt + timeLimit : undefined;
  return {
    kind,
    // A fork replaces the ids of the original run's agents with those of its own.
    input: agents.translate(typeof worktree === "string" ? { ...input, worktree: managedWorktree(worktree) } : input),
    key,
    name,
    line,
    // A step that starts again after a migration dropped it (`restarts`) gets a new request id.
    requestId:
      pending?.requestId ?? requestIdOf(run.runId, restarts > 0 ? `${key}~${restarts}` : key, step.inputHash, attempt),
    attempt,
    standard,
    resumed: pending !== undefined,
    startedAt,
    dueAt: standard && kind === "ask" ? expiryOf(step, startedAt) : dueAt,
    external: pending?.external,
  } as EffectRequest;
}

/** Returns the attempt's outcome, for the caller to record. Cancellation and refusal are recorded and thrown here. */
export async function dispatch(step: Step, attempt: number): Promise<Completion> {
  const { branch, key } = step;
  const { walk } = branch;
  let request = requestFor(step, attempt);
  if (!request.resumed) {
    if (walk.host.admit !== undefined && !branch.cancelled) {
      await awaitHost(step, request, () => Promise.resolve(walk.host.admit?.(request)));
      request = requestFor(step, attempt);
    }
    const preparing = branch.cancelled ? undefined : prepare(step, request);
    if (preparing) request = { ...request, external: await preparing };
    if (branch.cancelled) throw recordCancelled(step);
    const { requestId, startedAt, external } = request;
    const expiresAt = branch.standard ? expiryOf(step, startedAt) : undefined;
    step.begin({
      requestId,
      attempt,
      startedAt,
      ...(external !== undefined && { external }),
      ...(expiresAt !== undefined && { expiresAt }),
    });
  }
  walk.open.set(key, request);
  // The pending entry must be durable before the host acts.
  await walk.appended;
  const outcome = awaitsTurn(request) ? await awaitTurn(step, request) : await performOrStop(step, request);
  if (outcome === undefined) throw recordCancelled(step);
  if (outcome.status === "refused") {
    const message = truncate(outcome.reason);
    step.settle({ status: "refused", error: { code: "L5016", kind: "host", message } }, step.now());
    throw new Halt("L5025", `this host cannot perform ${key}: ${message}`, { step: key });
  }
  // A sleep ends at the same logical time however late the host is.
  if (request.kind === "sleep" && outcome.status === "ok")
    return { ...outcome, endedAt: request.startedAt + request.input.duration };
  return branch.standard ? toStandardOutcome(step, recordable(outcome, key)) : recordable(outcome, key);
}

async function performOrStop(step: Step, request: EffectRequest): Promise<EffectOutcome | undefined> {
  if (step.entry?.cancelledAt !== undefined) return windDown(step, request);
  return (await perform(step, request)) ?? (mustWindDown(step) ? windDown(step, request) : cancel(step, request));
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

async function awaitTurn(step: Step, request: EffectRequest): Promise<EffectOutcome | undefined> {
  const { replies } = step.branch.walk.agents;
  // The request may have a fork's own id for the agent.
  const { agent } = step.input["event"] as { agent: string };
  const known = replies.outcomeOf(agent, request);
  if (known !== undefined) return known;
  const timedOut = (await perform(step, request, replies.any(agent))) ?? (await cancel(step, request));
  return replies.outcomeOf(agent, request) ?? timedOut;
}

/** Returns undefined if the branch is cancelled first, or `unless` resolves first. */
export function perform(
  step: Step,
  request: EffectRequest,
  unless?: Promise<void>,
): Promise<EffectOutcome | undefined> {
  return awaitHost(step, request, () => {
    const performing = step.branch.walk.host.perform(request);
    return unless ? Promise.race([performing, unless.then(() => undefined)]) : performing;
  });
}

/** The run counts as waiting for `request` until `call` resolves or the branch is cancelled. */
async function awaitHost<T>(
  { branch, key }: Step,
  request: EffectRequest,
  call: () => Promise<T>,
): Promise<T | undefined> {
  const { walk } = branch;
  walk.assertRunning();
  if (branch.cancelled) return undefined;
  walk.performing.add(request);
  try {
    return await branch.untilCancelled(call());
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

/** Despawns the agents that were spawned in these branches of a scope, by cancelling their spawns. */
export async function despawnWithin(
  { branch: { walk, standard }, key: scope }: Step,
  paths: ReadonlySet<string>,
): Promise<void> {
  for (const entry of paths.size > 0 ? walk.agents.living() : []) {
    const key = keyOf(entry);
    const { name, line = 0, inputHash, restarts, startedAt, external, result } = entry;
    const requestId = requestIdOf(walk.run.runId, restarts ? `${key}~${restarts}` : key, inputHash, 0);
    // An agent that a fork adopted has the request id of the run that it belongs to.
    if (entry.requestId !== requestId || !withAncestors(key).some((path) => paths.has(path))) continue;
    const input = { persona: (result as AgentHandle).persona };
    const request = { key, name, line, input, requestId, startedAt, external, standard, dueAt: undefined };
    await walk.appended;
    await walk.callHost(scope, () => walk.host.cancel({ ...request, kind: "spawn", attempt: 0, resumed: true }));
  }
}

export function recordCancelled(step: Step): Error {
  if (step.entry) step.settle({ status: "cancelled" }, step.now());
  return CANCELLED;
}

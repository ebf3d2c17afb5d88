/**
 * Runs an effect: replays its recorded outcome, or performs it and records one. `branch.walk` is the current execution
 * of the program, and `step.deliver` returns or throws a journal entry's outcome to the program.
 */
import { isObject } from "../../../core/contract/json.ts";
import { answerMismatch } from "../../../requests/contract/answer-check.ts";
import { spawnProblem } from "../library/spawn-options.ts";
import { DEFAULT_CHECKPOINT_MS } from "../pins.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { type Value, fault, isRecord } from "../runtime/values.ts";
import type { EffectInputs, EffectKind } from "../types.ts";
import type { Arguments } from "./arguments.ts";
import type { Branch } from "./branch.ts";
import { dispatch } from "./dispatch.ts";
import { askPerson, stopInterrupted } from "./hold.ts";
import { isInside } from "./journal.ts";
import { type Completion, failure, schemaMismatch } from "./outcomes.ts";
import { agentFieldsOf, checkWallClock, checkWorktreeIsFree, toStandardOutcome } from "./standard.ts";
import { Step } from "./step.ts";

export function runEffect(kind: EffectKind, args: Arguments, branch: Branch): Eventual<Value> {
  const step = new Step(kind, args, branch);
  const { settled, entry } = step;
  if (settled) return step.deliver(settled);
  // A fork repeats the original run's spawns, whose entries are marked `inherited`. If `walk.trace` is set, this
  // execution only inspects the journal and cannot spawn, so it continues with the original run's result.
  if (entry?.inherited && branch.walk.trace) return step.deliver(entry);
  return after(step.readyToAct(), () => {
    if (kind === "turn" || kind === "ask") return takeTurn(step);
    const refusal = branch.cancelled ? undefined : refusalOf(step);
    if (refusal) return record(step, refusal);
    const { worktree } = step.input;
    if (kind === "spawn" && branch.standard && typeof worktree === "string") return spawnAlone(step, worktree);
    return performAndRecord(step);
  });
}

/** Returns the failure of a step that the host need not try. */
function refusalOf(step: Step): Completion | undefined {
  const { kind, input, branch } = step;
  const { agents } = branch.walk;
  const { agent = "", event } = input as Partial<EffectInputs["despawn"] & EffectInputs["wait"]>;
  if (kind === "despawn") return agents.checkOwn(agent) ?? agents.checkManaged(agent);
  if (wasDispatched(step)) return undefined;
  if (kind === "monitor") return agents.checkManaged(agent);
  if (event?.event === "down") return agents.checkManaged(event.agent);
  if (event?.event === "replied" && branch.standard) return agents.checkOwn(event.agent);
  const problem = kind === "spawn" ? spawnProblem(input) : undefined;
  return problem === undefined
    ? undefined
    : failure("L4000", problem, branch.standard ? "handler-fault" : "bad-request");
}

/** A parsed `persona` is a name, or a record such as `{ persona, model }`, whose fields join the step's input. */
export function runSpawn(args: Arguments, branch: Branch): Eventual<Value> {
  const { persona } = args.input;
  return runEffect("spawn", isObject(persona) ? { ...args, input: { ...args.input, ...persona } } : args, branch);
}

export function runCheckpoint(args: Arguments, branch: Branch): Eventual<Value> {
  const { onExpiry, to, choices, schema } = args.input;
  if (choices !== undefined && schema !== undefined)
    throw fault("L3011", "`choices` and `schema` cannot be used together");
  const escalates = onExpiry === "escalate";
  if (branch.legacy && escalates !== (to !== undefined))
    throw fault("L3044", '`to` and `onExpiry: "escalate"` must be used together');
  if (!escalates && to !== undefined) throw fault("L3044");
  if (branch.standard) args.input["timeout"] ??= DEFAULT_CHECKPOINT_MS;
  return after(runEffect("checkpoint", args, branch), (result) => {
    if (!isExpired(result) || onExpiry === "proceed" || (escalates && branch.standard)) return result;
    throw fault("L4007", `nobody answered the checkpoint ${args.name} in time`);
  });
}

export function runWait(args: Arguments, branch: Branch): Eventual<Value> {
  const { event, since } = args.input as EffectInputs["wait"];
  if (since !== undefined && (event.event === "idle" || event.event === "down"))
    throw fault("L3011", "`since` can be used only with message() and replied()");
  if (since !== undefined && event.event === "replied" && branch.standard)
    throw fault("L3011", "in language 2, `since` can be used only with message()");
  return runEffect("wait", args, branch);
}

/** A step that the engine itself fails is also pending for a moment, but has no request id. */
const wasDispatched = ({ entry }: Step): boolean => entry?.state === "pending" && entry.requestId !== undefined;

const isExpired = (result: Value): boolean => isRecord(result) && result["status"] === "expired";

async function performAndRecord(step: Step): Promise<Value> {
  for (let attempt = step.entry?.attempt ?? 0; ; attempt += 1) {
    let outcome: Completion | undefined;
    if (isInside("once", step.key) && wasDispatched(step) && step.entry?.attempt === attempt) {
      outcome = await stopInterrupted(step, attempt);
      if (outcome === undefined) {
        const answer = await askPerson(step, attempt);
        return record(step, answer, answer.endedAt);
      }
      if (step.branch.standard) outcome = toStandardOutcome(step, outcome);
    }
    outcome ??= await dispatch(step, attempt);
    const verdict = review(step, outcome, attempt);
    if (verdict !== "retry") return record(step, verdict, outcome.endedAt);
  }
}

export function record(step: Step, outcome: Completion, endedAt = step.now()): Value {
  const { startedAt } = step.entry ?? step.begin({});
  const fields = step.branch.standard ? { ...outcome, ...agentFieldsOf(step, outcome) } : outcome;
  return step.deliver(step.settle(fields, Math.max(startedAt, endedAt)));
}

/** Returns the outcome to record for the host's result, or `retry` for an invalid `ask` answer or an escalation. */
function review({ kind, input, branch }: Step, outcome: Completion, attempt: number): Completion | "retry" {
  if (outcome.status !== "ok") return outcome;
  switch (kind) {
    case "spawn": {
      // The host may know the worktree by another name.
      const { worktree } = input;
      return worktree && isObject(outcome.result) ? { ...outcome, result: { ...outcome.result, worktree } } : outcome;
    }
    case "turn":
      return branch.walk.agents.resolveHandoff(input["agent"] as string, outcome.result);
    case "ask": {
      const { agent, schema = {}, jsonSchema, attempts = 1 } = input as EffectInputs["ask"];
      const { result } = outcome;
      const mismatch = jsonSchema ? answerMismatch(result, { jsonSchema }) : schemaMismatch(schema, result);
      if (mismatch === undefined) return outcome;
      return attempt + 1 < attempts ? "retry" : failure("L4006", `${agent} gave no valid answer: ${mismatch}`);
    }
    case "checkpoint":
      // Escalation is a second attempt, which names `to` as the approver.
      return attempt === 0 && input["onExpiry"] === "escalate" && isExpired(outcome.result) ? "retry" : outcome;
    default:
      return outcome;
  }
}

/** In the standard language, a worktree has one living agent. */
async function spawnAlone(step: Step, worktree: string): Promise<Value> {
  const { spawningIn } = step.branch.walk.agents;
  const isNew = !wasDispatched(step);
  // After a resume, a spawn that was in progress comes first.
  if (isNew) await Promise.resolve();
  if (isNew && step.branch.cancelled) return performAndRecord(step);
  const refusal = isNew ? checkWorktreeIsFree(step, worktree) : undefined;
  if (refusal) return record(step, refusal);
  spawningIn.add(worktree);
  return performAndRecord(step).finally(() => spawningIn.delete(worktree));
}

/** Performs a `turn` or `ask` once the same agent's earlier ones have ended. */
async function takeTurn(step: Step): Promise<Value> {
  const { branch } = step;
  const { agents } = branch.walk;
  const agent = step.input["agent"] as string;
  // A new turn (one without a recorded `requestId`) waits one microtask, so that after a resume the turns that were
  // already in progress are queued first.
  if (step.entry?.requestId === undefined) await Promise.resolve();
  const { ready, leave } = agents.enqueue(agent);
  try {
    await branch.untilCancelled(ready);
    // `beginTurn` reserves the agent's Git worktree. A cancelled branch skips it: its step is only cancelled, not run.
    if (branch.cancelled) return await performAndRecord(step);
    const isChecked = branch.standard && !wasDispatched(step);
    const refusal = (isChecked ? checkWallClock(step) : undefined) ?? agents.beginTurn(agent);
    return refusal ? record(step, refusal) : await performAndRecord(step).finally(() => agents.endTurn(agent));
  } finally {
    leave();
  }
}

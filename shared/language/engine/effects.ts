/**
 * Runs an effect: replays its recorded outcome, or performs it and records one. `branch.walk` is the current execution
 * of the program, and `step.deliver` returns or throws a journal entry's outcome to the program.
 */
import { isObject } from "../../protocol/base/json.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { type Value, fault, isRecord } from "../runtime/values.ts";
import type { EffectInputs, EffectKind } from "../types.ts";
import type { Arguments } from "./arguments.ts";
import type { Branch } from "./branch.ts";
import { dispatch } from "./dispatch.ts";
import { type Completion, failure, schemaMismatch } from "./outcomes.ts";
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
    const isChecked = kind === "despawn" && !branch.cancelled;
    const refusal = isChecked ? branch.walk.agents.checkOwn(step.input["agent"] as string) : undefined;
    return refusal ? record(step, refusal) : performAndRecord(step);
  });
}

/** `persona` is a name or `{ persona, model?, variant? }`. The record's fields are merged into the step's input. */
export function runSpawn(args: Arguments, branch: Branch): Eventual<Value> {
  const { persona } = args.input;
  return runEffect("spawn", isObject(persona) ? { ...args, input: { ...args.input, ...persona } } : args, branch);
}

export function runCheckpoint(args: Arguments, branch: Branch): Eventual<Value> {
  const { onExpiry, to } = args.input;
  if ((onExpiry === "escalate") !== (to !== undefined)) throw fault("L3044");
  return after(runEffect("checkpoint", args, branch), (result) => {
    if (!isExpired(result) || onExpiry === "proceed") return result;
    throw fault("L4007", `nobody answered the checkpoint ${args.name} in time`);
  });
}

export function runWait(args: Arguments, branch: Branch): Eventual<Value> {
  const { event, since } = args.input as EffectInputs["wait"];
  if (since !== undefined && (event.event === "idle" || event.event === "down"))
    throw fault("L3011", "`since` can be used only with message() and replied()");
  return runEffect("wait", args, branch);
}

export function runLand(args: Arguments, branch: Branch): Eventual<Value> {
  if (args.input["via"] !== undefined && args.input["check"] !== undefined)
    throw fault("L3011", 'a pull request is not rebased, so `check` cannot be used with `via: "pr"`');
  return runEffect("land", args, branch);
}

const isExpired = (result: Value): boolean => isRecord(result) && result["status"] === "expired";

async function performAndRecord(step: Step): Promise<Value> {
  for (let attempt = step.entry?.attempt ?? 0; ; attempt += 1) {
    const outcome = await dispatch(step, attempt);
    const verdict = review(step, outcome, attempt);
    if (verdict !== "retry") return record(step, verdict, outcome.endedAt);
  }
}

export function record(step: Step, outcome: Completion, endedAt = step.now()): Value {
  const { startedAt } = step.entry ?? step.begin({});
  const entry = step.settle(outcome, Math.max(startedAt, endedAt));
  step.branch.walk.agents.register(entry);
  return step.deliver(entry);
}

/** Returns the outcome to record for the host's result, or `retry` for an invalid `ask` answer or an escalation. */
function review({ kind, input, branch }: Step, outcome: Completion, attempt: number): Completion | "retry" {
  if (outcome.status !== "ok") return outcome;
  switch (kind) {
    case "turn":
      return branch.walk.agents.resolveHandoff(input["agent"] as string, outcome.result);
    case "ask": {
      const { agent, schema, attempts = 1 } = input as EffectInputs["ask"];
      const mismatch = schemaMismatch(schema, outcome.result);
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
    const refusal = agents.beginTurn(agent);
    return refusal ? record(step, refusal) : await performAndRecord(step).finally(() => agents.endTurn(agent));
  } finally {
    leave();
  }
}
